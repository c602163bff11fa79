/** `serve` writes one line to stderr for each event, in the requested format and without secrets. */
import { readFile } from "node:fs/promises"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Canary from "../support/Canary.ts"
import * as LoadWarnings from "../support/LoadWarnings.ts"
import * as Process from "../support/ProcessSealog.ts"

const { serve, stop } = Process

const canaryKey = "canary-key-of-a-user"
const canaryValue = "canary value nobody may read"

/**
 * Runs a node with these flags through all phases, writes canaries, and stops it. The result includes its
 * KEK.
 */
const life = Effect.fnUntraced(function* (...flags: ReadonlyArray<string>) {
  const options = yield* Process.freshInPlaintext
  const node = yield* serve({ ...options, flags })
  const client = yield* PlainClient.connect(node.endpoint)
  const everyday = Effect.gen(function* () {
    yield* client.put(canaryKey, canaryValue)
    yield* client.get(canaryKey)
    yield* Effect.flip(client.put(canaryKey.repeat(100), canaryValue))
  })
  yield* Effect.flip(client.call("EnableRaftEnvelope"))
  yield* everyday
  yield* client.call("EnableStorageEnvelope")
  yield* everyday
  yield* client.call("EnableRaftEnvelope")
  yield* everyday
  const ended = yield* stop(node, "SIGTERM")
  assert.strictEqual(ended.code, 0, ended.stderr)
  const kek = yield* Effect.promise(() => readFile(options.kekFile))
  return { ...ended, lines: LoadWarnings.without(ended.stderr).split("\n").slice(0, -1), kek }
})

const events = [
  ...["Opened", "MembershipChanged", "LeadershipGained", "CutoverRefused"],
  ...["Registered", "PhaseEntered"],
  ...["CutoverStarted", "CutoverDrained", "MarkerAppended", "CutoverEnded", "PhaseEntered"],
  ...["Draining", "Stopping"]
]

/** `Administered` is logged when the caller is answered, so its position among the other events varies. */
const assertEvents = (loggedEvents: ReadonlyArray<unknown>) => {
  const isOfCaller = (event: unknown) => event === "Administered"
  // The node seals its own key in the background, and the members then learn the new one.
  const isOfOwnKey = (event: unknown, at: number) =>
    event === "MembershipChanged" && at > loggedEvents.indexOf("MembershipChanged")
  assert.deepStrictEqual(
    loggedEvents.filter((event, at) => !isOfCaller(event) && !isOfOwnKey(event, at)),
    events
  )
  assert.strictEqual(loggedEvents.filter(isOfCaller).length, 3)
}

describe("the diagnostic output of sealog serve", () => {
  it.live("is one line of logfmt for each event by default", () =>
    Effect.gen(function* () {
      const { lines } = yield* life()
      const loggedEvents = lines.map((line) => {
        assert.match(line, /^timestamp=\S+Z level=(INFO|WARN) fiber=#\d+ message="/)
        assert.match(line, / node=a group=0 /)
        return / event=(\w+)/.exec(line)?.[1]
      })
      assertEvents(loggedEvents)
    })
  )

  it.live(
    "can be one line of JSON for each event, and holds no secret even at log level `trace`",
    () =>
      Effect.gen(function* () {
        const ended = yield* life("--log-format", "json", "--log-level", "trace")
        const records = ended.lines.map((line) => JSON.parse(line))
        for (const { annotations, level, message, timestamp } of records) {
          assert.include(["TRACE", "DEBUG", "INFO", "WARN"], level)
          assert.isString(message)
          assert.match(timestamp, /Z$/)
          if (annotations.event === undefined) continue
          assert.deepInclude(annotations, { node: "a", group: 0 })
        }
        const ofNode = records.flatMap(({ annotations }) => annotations.event ?? [])
        assertEvents(ofNode)
        const secrets = {
          key: Buffer.from(canaryKey),
          value: Buffer.from(canaryValue),
          kek: ended.kek
        }
        assert.deepStrictEqual(Canary.found(ended.stderr + ended.stdout, secrets), [])
      })
  )

  it.live("is empty with --log-level none", () =>
    Effect.gen(function* () {
      const { stderr } = yield* life("--log-level", "none")
      assert.strictEqual(stderr, "")
    })
  )
})
