/**
 * What becomes of a request that ends in each failure there is: who asks again, and whose caller is told in
 * the end that the outcome is open. What is in no row is told at once, as it is.
 */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import { meanings, type Tag } from "../../../src/domain/api/FailureMeaning.ts"
import * as Encryption from "../../../src/domain/encryption/Errors.ts"
import * as Engine from "../../../src/domain/engine/Errors.ts"
import * as RpcEndpoints from "../../../src/layers/client/Endpoints.ts"
import * as RpcIdempotent from "../../../src/layers/client/Idempotent.ts"
import * as Writes from "../../../src/layers/client/Writes.ts"
import * as QuiescenceBarrierLive from "../../../src/layers/cutover/QuiescenceBarrierLive.ts"
import * as Patience from "../../../src/layers/front/Patience.ts"
import * as NodeConfigLive from "../../../src/layers/node/NodeConfigLive.ts"
import { serve } from "../../support/StubNode.ts"
import { wayTo } from "../../support/WayToNode.ts"

interface Failure {
  readonly _tag: string
  readonly message: string
}

/**
 * Who asks again. A client of several nodes: what only reads, a write. A client with a session. The
 * command, of the two enables. A node: what waits for a cutover too, what cannot come to be twice, an
 * enable, any other administration. "Open": who tells its caller so after that failure.
 */
const seen: Partial<Record<Tag, string>> = {
  ConnectionLost: "read session enable; open: session enable",
  CutoverInFlight: "read write session enable held twice",
  CutoverOutcomeUnknown: "read session enable twice; open: session enable",
  EndpointUnreachable: "read write session enable",
  LeaderLost: "read session enable twice across; open: session enable",
  LeaderNotReady: "read write session enable held twice across election",
  NodeStopped: "read session enable; open: session enable",
  NotLeader: "read write session enable held twice across election",
  ProposalSuperseded: "read write session enable held twice across election",
  ProposalTimedOut: "read session enable; open: session enable",
  RotationOutcomeUnknown: "twice",
  // Under another session: nothing was applied under that one.
  SessionUnknown: "session",
  TooManyProposals: "session enable"
}

/** Those that are looked at more closely than by their tag. */
const made: Readonly<Record<string, Failure>> = Object.fromEntries(
  [
    new Encryption.CutoverInFlight({}),
    new Engine.LeaderLost({ leader: 1, cause: "it fell" }),
    new Engine.LeaderNotReady({ awaits: "noop" }),
    new Engine.NotLeader({ leader: undefined }),
    new Engine.ProposalSuperseded({ index: 1 }),
    new Encryption.RotationOutcomeUnknown({ purpose: "raft", replaces: 1, cause: "it fell" })
  ].map((failure) => [failure._tag, failure])
)

/** Fails with these in turn, and with the last of them for ever; answers where one is `done`. */
const scripted = (...tags: ReadonlyArray<string>): Effect.Effect<never, Failure> => {
  let asked = 0
  return Effect.suspend(() => {
    const tag = tags[Math.min(asked, tags.length - 1)]!
    asked += 1
    if (tag === "done") return Effect.succeed(tag as never)
    return Effect.fail(made[tag] ?? { _tag: tag, message: tag })
  })
}

type Ask = (attempt: Effect.Effect<never, Failure>) => Effect.Effect<unknown, Failure, Scope.Scope>

/** The writes of a client, to a node that answers each of them so. */
const writing: Ask = (attempt) => {
  const way = wayTo({
    KvOpenSession: () => Effect.void,
    KvCloseSession: () => Effect.void,
    KvWriteAll: () => Effect.as(attempt, { answers: [new Uint8Array()] })
  })
  const put = { _tag: "Put", key: Buffer.from("k"), value: Buffer.from("v") } as const
  const writes = Writes.make(way, { deadlineMillis: 30_000, isPatient: true })
  return Effect.flatMap(writes, (write) => write(put))
}

type Endpoints = Effect.Success<ReturnType<typeof RpcEndpoints.make>>

const asked = Effect.fnUntraced(function* (tag: string, endpoints: Endpoints) {
  const patience = yield* Patience.make
  const client =
    (repeat: RpcEndpoints.Repeat): Ask =>
    (attempt) =>
      endpoints.ask(repeat, () => attempt)
  const ways: Readonly<Record<string, Ask>> = {
    read: client("always"),
    write: client("ifNotProposed"),
    session: writing,
    enable: RpcIdempotent.ask,
    held: patience.duringCutover,
    twice: patience.untilKnown,
    across: patience.acrossLeaders,
    election: patience.duringElection
  }
  const again: Array<string> = []
  for (const [name, ask] of Object.entries(ways)) {
    const result = yield* Effect.result(ask(scripted(tag, "done")))
    if (result._tag === "Success") again.push(name)
  }
  const open: Array<string> = []
  const afterOpen = yield* Effect.flip(writing(scripted(tag, "SpaceLow")))
  if (again.includes("session") && afterOpen._tag === "WriteOutcomeUnknown") open.push("session")
  const atDeadline = RpcIdempotent.ask(scripted(tag, "EndpointUnreachable"), { deadlineMillis: 50 })
  const isTold = (yield* Effect.flip(atDeadline))._tag === tag
  if (again.includes("enable") && isTold && tag !== "EndpointUnreachable") open.push("enable")
  return [again.join(" "), ...(open.length > 0 ? [`open: ${open.join(" ")}`] : [])].join("; ")
}, Effect.scoped)

const services = Layer.mergeAll(
  NodeConfigLive.layer({ proposalTimeoutMillis: 1_000 }),
  QuiescenceBarrierLive.layer
)

it.live("each failure has one meaning, whoever meets it", () =>
  Effect.gen(function* () {
    const node = serve({ beforeWrite: Effect.void })
    const endpoints = yield* RpcEndpoints.make([yield* node, yield* node])
    const found: Record<string, string> = {}
    for (const tag of Object.keys(meanings)) {
      const words = yield* asked(tag, endpoints)
      if (words !== "") found[tag] = words
    }
    expect(found).toEqual(seen)
  }).pipe(Effect.provide(services))
)
