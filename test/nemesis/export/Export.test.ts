/**
 * The exported histories have the documented formats, and keep the verdict of the history.
 *
 * porcupine's format is that of `test_data/kv` in its repository. `EventLines` parses it, and is itself
 * tested on those files. Elle's format is that of the `rw-register` example in elle-cli's README.
 */
import { describe, expect, it } from "vitest"
import * as AppendModel from "../../linearizability/AppendModel.ts"
import * as Checker from "../../linearizability/Checker.ts"
import * as EventLines from "../../linearizability/EventLines.ts"
import type * as KvModel from "../../linearizability/KvModel.ts"
import { seededNumbers } from "../../support/SeededNumbers.ts"
import type { Call, Part } from "../History.ts"
import * as Elle from "./Elle.ts"
import * as Porcupine from "./Porcupine.ts"

const put = (key: string, value: string): Part => ({
  input: { _tag: "Put", key, value },
  output: { _tag: "Written" }
})
const outputOf = (value?: string): KvModel.Output =>
  value === undefined ? { _tag: "NotFound" } : { _tag: "Found", value }
const get = (key: string, value?: string): Part => ({
  input: { _tag: "Get", key },
  output: outputOf(value)
})
const remove = (key: string, deleted: boolean): Part => ({
  input: { _tag: "Delete", key },
  output: { _tag: "Deleted", deleted }
})
const create = (key: string, value: string, existing?: string): Part => ({
  input: { _tag: "PutIf", key, value, revision: 0 },
  output: existing === undefined ? { _tag: "Written" } : outputOf(existing)
})

const call = (
  invokedAt: number,
  end: number | "Unknown" | "Refused",
  ...parts: Array<Part>
): Call => ({
  ...{ client: "c", isInSession: false, invokedAt },
  writes: parts.map(({ input }) => input).filter(({ _tag }) => _tag !== "Get"),
  end:
    typeof end === "number"
      ? { _tag: "Answered", at: end, answer: { parts } }
      : { _tag: end, reason: "" }
})

const sample = [
  call(0, 1, get("a")),
  call(2, 5, put("a", "1"), put("b", "2")),
  call(3, "Unknown", put("b", "3")),
  call(4, "Refused", put("a", "4")),
  call(6, 7, create("a", "5", "1")),
  call(8, 9, remove("a", true)),
  call(10, 11, get("a"), get("b", "3"))
]

const verdictOf = (calls: ReadonlyArray<Call>) =>
  Checker.check({
    model: AppendModel.model,
    operations: EventLines.parse(Porcupine.text(calls)),
    keyOf: AppendModel.keyOf
  })._tag

/** Returns a correct history: each call takes effect at one moment between its invocation and its return. */
function randomHistory(seed: number): ReadonlyArray<Call> {
  const { below } = seededNumbers(seed)
  const store = new Map<string, string>()
  return Array.from({ length: 60 }, (_, moment) => {
    const [key, value] = [`k${below(3)}`, `v${moment}`]
    const before = store.get(key)
    const part = [
      get(key, before),
      put(key, value),
      remove(key, before !== undefined),
      create(key, value, before)
    ][below(4)]!
    const end = below(10) > 0 ? moment + below(4) : below(2) === 0 ? "Unknown" : "Refused"
    const isApplied = typeof end === "number" || (end === "Unknown" && below(2) === 0)
    if (isApplied && part.output._tag === "Written") store.set(key, value)
    if (isApplied && part.output._tag === "Deleted") store.delete(key)
    const isFailedRead = typeof end !== "number" && part.input._tag === "Get"
    return call(moment - below(4), isFailedRead ? "Refused" : end, part)
  })
}

describe("a client history that is exported for the porcupine checker", () => {
  it("has a line for each invocation and each return", () => {
    expect(Porcupine.text(sample).split("\n")).toEqual([
      '{:process 0, :type :invoke, :f :get, :key "a", :value nil}',
      '{:process 0, :type :ok, :f :get, :key "a", :value ""}',
      '{:process 0, :type :invoke, :f :put, :key "a", :value "1"}',
      '{:process 1, :type :invoke, :f :put, :key "b", :value "2"}',
      '{:process 2, :type :invoke, :f :put, :key "b", :value "3"}',
      '{:process 0, :type :ok, :f :put, :key "a", :value "1"}',
      '{:process 1, :type :ok, :f :put, :key "b", :value "2"}',
      '{:process 1, :type :invoke, :f :get, :key "a", :value nil}',
      '{:process 1, :type :ok, :f :get, :key "a", :value "1"}',
      '{:process 1, :type :invoke, :f :put, :key "a", :value ""}',
      '{:process 1, :type :ok, :f :put, :key "a", :value ""}',
      '{:process 1, :type :invoke, :f :get, :key "a", :value nil}',
      '{:process 0, :type :invoke, :f :get, :key "b", :value nil}',
      '{:process 1, :type :ok, :f :get, :key "a", :value ""}',
      '{:process 0, :type :ok, :f :get, :key "b", :value "3"}',
      ""
    ])
  })

  it("is linearizable if the original history was", () => {
    for (let seed = 1; seed <= 200; seed++) {
      expect(verdictOf(randomHistory(seed)), `seed ${seed}`).toBe("Linearizable")
    }
  })

  it.each([
    ["a stale read", [call(2, 3, put("a", "2")), call(4, 5, get("a", "1"))]],
    ["a lost write", [call(2, 3, get("a"))]],
    ["a lost delete", [call(2, 3, remove("a", true)), call(4, 5, get("a", "1"))]],
    ["a delete that misses a key", [call(2, 3, remove("a", false))]],
    ["a refused write that is read", [call(2, "Refused", put("a", "2")), call(4, 5, get("a", "2"))]]
  ])("is not linearizable if the original history has an anomaly: %s", (_, calls) => {
    expect(verdictOf([call(0, 1, put("a", "1")), ...calls])).toBe("Violation")
  })

  it("treats two calls as concurrent if one begins at the moment when the other ends", () => {
    expect(verdictOf([call(0, 1, put("a", "1")), call(1, 2, get("a"))])).toBe("Linearizable")
  })
})

describe("a client history that is exported for Jepsen's Elle checker", () => {
  it("has one transaction for each call, but omits deletes and the reads that then find the key missing", () => {
    expect(Elle.text(sample).split("\n")).toEqual([
      '{:type :invoke, :process 0, :f :txn, :value [[:r "a" nil]]}',
      '{:type :ok, :process 0, :f :txn, :value [[:r "a" nil]]}',
      '{:type :invoke, :process 0, :f :txn, :value [[:w "a" "1"] [:w "b" "2"]]}',
      '{:type :invoke, :process 1, :f :txn, :value [[:w "b" "3"]]}',
      '{:type :invoke, :process 2, :f :txn, :value [[:w "a" "4"]]}',
      '{:type :ok, :process 0, :f :txn, :value [[:w "a" "1"] [:w "b" "2"]]}',
      '{:type :invoke, :process 0, :f :txn, :value [[:r "a" nil]]}',
      '{:type :ok, :process 0, :f :txn, :value [[:r "a" "1"]]}',
      '{:type :invoke, :process 0, :f :txn, :value [[:r "b" nil]]}',
      '{:type :ok, :process 0, :f :txn, :value [[:r "b" "3"]]}',
      '{:type :info, :process 1, :f :txn, :value [[:w "b" "3"]]}',
      '{:type :fail, :process 2, :f :txn, :value [[:w "a" "4"]]}',
      ""
    ])
  })

  it("gives each process one call at a time, and no call after an unknown outcome", () => {
    for (let seed = 1; seed <= 200; seed++) {
      const lastTypes = new Map<string, string>()
      for (const line of Elle.text(randomHistory(seed)).trimEnd().split("\n")) {
        const [, type, process] = /:type :(\w+), :process (\d+),/.exec(line)!
        const before = lastTypes.get(process!) ?? "ok"
        expect(before, `seed ${seed}: ${line}`).toMatch(
          type === "invoke" ? /^(ok|fail)$/ : /^invoke$/
        )
        lastTypes.set(process!, type!)
      }
      expect([...lastTypes.values()]).not.toContain("invoke")
    }
  })
})

it.each([Porcupine, Elle])(
  "exporting a client history throws on a value with a quote, a backslash, a newline or a non-ASCII character (format %#: 0 is Porcupine, 1 is Elle)",
  ({ text }) => {
    for (const value of ['"', "\\", "\n", "é"]) {
      expect(() => text([call(0, 1, put("a", value))])).toThrow(/cannot export/)
    }
  }
)
