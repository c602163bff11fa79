/**
 * SPEC §8: a failed commit stops the node with one sentence and exit code 70 (or 1, if it has not served
 * yet), never with a signal. The process never retries the commit. strace injects disk errors into a real
 * node. The test then restarts the node without errors and reads its data.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import { copied } from "../support/CopiedDirectory.ts"
import * as Process from "../support/ProcessSealog.ts"
import { environments as placesOf } from "../support/StoppedDirectory.ts"
import * as StraceProcess from "../support/StraceProcess.ts"
import * as StraceTrace from "../support/StraceTrace.ts"

const { itTraced } = StraceProcess

type Environment = "log" | "state"

interface Fault {
  readonly environment: Environment
  /** Targets the temporary name that an environment has while it is being created. */
  readonly isUnfinished?: boolean
  /** Targets the environment's folder instead of its data file. */
  readonly isOfFolder?: boolean
  readonly call: "fdatasync" | "fsync" | "pwrite64"
  /** Which calls fail: `3` means a thread's third such call, and `3+` includes all later calls. */
  readonly when: string
}

const before = ["before-0", "before-1", "before-2"]
/** Enough puts to trigger every fault. */
const putsMax = 24
/** This many large values force the node to write its state, which it otherwise defers. */
const filler = { value: "x".repeat(1_000_000), count: 5 }

/** Prepares a stopped node in phase 2 that holds a few values. */
const stoppedNode = Effect.gen(function* () {
  const options = yield* Process.fresh
  const node = yield* Process.serve(options)
  const client = yield* PlainClient.connect(node.endpoint)
  for (const key of before) yield* client.put(key, key)
  assert.strictEqual((yield* Process.stop(node, "SIGTERM")).code, 0)
  return options
})

/** Writes until a put fails. Returns the acknowledged puts and the failure. */
const putUntilFailure = Effect.fnUntraced(function* (
  endpoint: Endpoint.Endpoint,
  environment: Environment
) {
  const acknowledged: Array<string> = []
  const failure = yield* Effect.gen(function* () {
    const client = yield* PlainClient.connect(endpoint)
    for (let at = 0; at < putsMax; at += 1) {
      yield* client.put(`put-${at}`, `put-${at}`)
      acknowledged.push(`put-${at}`)
      const more = environment === "state" ? filler.count : 0
      for (let filled = 0; filled < more; filled += 1) {
        yield* client.put(`filler-${filled}`, filler.value)
      }
    }
  }).pipe(Effect.scoped, Effect.flip, Effect.option)
  return { acknowledged, failure }
})

/** Starts a node with the fault injected, writes to it until it stops, and returns the outcome. */
const runWithFault = Effect.fnUntraced(function* (options: NodeProcess.ServeOptions, fault: Fault) {
  const { call, environment, isUnfinished = false, when } = fault
  const output = join(options.directory, "../trace")
  const place = placesOf(options.directory)[environment]
  const folder = isUnfinished ? `${place}.unfinished` : place
  const node = yield* Process.start(
    NodeProcess.serveArguments(options),
    StraceProcess.launch({
      output,
      calls: ["openat", call],
      path: fault.isOfFolder ? folder : join(folder, "data.mdb"),
      inject: `${call}:error=EIO:when=${when}`
    })
  )
  const served = yield* Effect.option(node.firstLine)
  const nothing = { acknowledged: [] as ReadonlyArray<string>, failure: served }
  const puts =
    served._tag === "None"
      ? nothing
      : yield* putUntilFailure(Endpoint.parse(JSON.parse(served.value).listen)!, environment)
  if (served._tag === "Some") assert.strictEqual(puts.failure._tag, "Some", "no put failed")
  const ended = yield* node.end
  const events = StraceTrace.parse(readFileSync(output, "latin1"))
  const injected = events.filter(StraceTrace.isInjected)
  assert.isNotEmpty(injected, `the fault was not met; stderr: ${ended.stderr}`)
  return { ended, injected, events, hasServed: served._tag === "Some", ...puts }
})

/** Restarts the node without a fault. Acknowledged writes must be present, and unsent writes absent. */
const assertWhole = Effect.fnUntraced(function* (
  options: NodeProcess.ServeOptions,
  { kept, put }: { readonly kept: ReadonlyArray<string>; readonly put: ReadonlyArray<string> }
) {
  const node = yield* Process.serve(options)
  const client = yield* PlainClient.connect(node.endpoint)
  const read = (key: string) =>
    Effect.map(client.get(key), (entry) =>
      entry === undefined ? undefined : Buffer.from(entry.value).toString()
    )
  for (const key of [...kept, ...put]) assert.strictEqual(yield* read(key), key)
  const open = `put-${put.length}`
  assert.include([undefined, open], yield* read(open))
  assert.isUndefined(yield* read(`put-${put.length + 1}`))
  assert.strictEqual((yield* Process.stop(node, "SIGTERM")).code, 0)
}, Effect.scoped)

/** Asserts that stderr has exactly one sentence besides the log lines, and that it comes last. */
const assertOneSentence = (stderr: string, sentence: RegExp) => {
  const lines = stderr.trimEnd().split("\n")
  const sentences = lines.filter((line) => !line.startsWith("timestamp="))
  assert.lengthOf(sentences, 1, stderr)
  assert.match(sentences[0]!, sentence)
  assert.strictEqual(lines.at(-1), sentences[0])
}

const nameOf = ({ call, environment, when }: Fault) => `${call} ${when} of the ${environment}`

const environments = ["log", "state"] as const

const faultsOf = (call: Fault["call"], whens: ReadonlyArray<string>) =>
  environments.flatMap((environment) => whens.map((when): Fault => ({ environment, call, when })))

type Outcome = Effect.Success<ReturnType<typeof runWithFault>>

/** Injects the fault into a copy of the stopped node, and asserts that its data is intact afterwards. */
const runCopyWithFault = Effect.fnUntraced(function* (
  original: NodeProcess.ServeOptions,
  fault: Fault
) {
  const { call, environment, when } = fault
  const directory = `${original.directory}-${environment}-${call}-${when}`
  const options = { ...original, directory }
  copied(original.directory, directory)
  const outcome = yield* Effect.scoped(runWithFault(options, fault))
  yield* assertWhole(options, { kept: before, put: outcome.acknowledged })
  return outcome
})

const assertHalted = (fault: Fault, { ended, hasServed }: Outcome) => {
  assert.strictEqual(ended.signal, null, `${nameOf(fault)}: ${ended.stderr}`)
  const sentence = `^sealog: .*the ${fault.environment} could not be written .*Input/output error`
  assertOneSentence(ended.stderr, new RegExp(sentence))
  // A node that has not served yet may report the fault as a refused start.
  assert.include(hasServed ? [70] : [1, 70], ended.code, nameOf(fault))
}

/** Returns whether the failed write was LMDB's meta page, which goes through a synchronous descriptor. */
const wasMeta = ({ events, injected }: Outcome): boolean => {
  const syncing = events
    .filter((event) => event._tag === "Left")
    .filter(({ argumentText, name }) => name === "openat" && argumentText.includes("O_DSYNC"))
    .map(({ result }) => StraceTrace.descriptorOf(result)?.number)
  return syncing.includes(StraceTrace.descriptorOf(injected[0]!.argumentText)?.number)
}

/** When a page write fails, LMDB prints its own message too, without a newline. */
const assertEnded = (fault: Fault, { ended, hasServed }: Outcome) => {
  const { code, signal, stderr } = ended
  assert.strictEqual(signal, null, `${nameOf(fault)}: ${stderr}`)
  assert.match(stderr, new RegExp(`sealog: .*the ${fault.environment} could not be written`))
  assert.include(hasServed ? [70] : [1, 70], code, nameOf(fault))
}

describe("a node whose disk fails", () => {
  itTraced("during a sync halts with a one-sentence error, and loses no acknowledged write", () =>
    Effect.gen(function* () {
      const original = yield* stoppedNode
      for (const fault of faultsOf("fdatasync", ["1", "9", "3+"])) {
        const outcome = yield* runCopyWithFault(original, fault)
        assertHalted(fault, outcome)
        // The third call may come during or after start-up. The ninth always comes after it.
        if (fault.when === "9") assert.isTrue(outcome.hasServed, nameOf(fault))
      }
    })
  )

  itTraced(
    "during the write of an LMDB page loses no acknowledged write, and halts if it was a meta page",
    () =>
      Effect.gen(function* () {
        const original = yield* stoppedNode
        for (const environment of environments) {
          // Fail each write in turn, until both kinds of page have been hit.
          const kinds = new Set<"meta" | "other">()
          for (let at = 2; kinds.size < 2; at += 1) {
            assert.isBelow(at, 12, `only ${[...kinds]} pages were written`)
            const fault: Fault = { environment, call: "pwrite64", when: `${at}` }
            const outcome = yield* runCopyWithFault(original, fault)
            const isMeta = wasMeta(outcome)
            kinds.add(isMeta ? "meta" : "other")
            if (isMeta) assertHalted(fault, outcome)
            else assertEnded(fault, outcome)
          }
        }
      })
  )

  itTraced(
    "while its directory is created refuses to start, and starts once the disk works again",
    () =>
      Effect.gen(function* () {
        const { kekFile, directory, nodeName } = yield* Process.fresh
        const faults = [
          ...faultsOf("pwrite64", ["1"]),
          ...faultsOf("fsync", ["1"]),
          ...faultsOf("fsync", ["1"]).map((fault) => ({ ...fault, isOfFolder: true }))
        ].map((fault) => ({ ...fault, isUnfinished: true }))
        for (const [at, fault] of faults.entries()) {
          const options = { kekFile, nodeName, directory: `${directory}-${at}` }
          const { ended, hasServed } = yield* Effect.scoped(runWithFault(options, fault))
          assert.isFalse(hasServed, nameOf(fault))
          assert.strictEqual(ended.code, 1, `${nameOf(fault)}: ${ended.stderr}`)
          assertOneSentence(ended.stderr, /^sealog: data directory .* cannot be used/)
          yield* assertWhole(options, { kept: [], put: [] })
        }
      })
  )
})
