/**
 * For every failure: which retry policies repeat the request, and which finally report an unknown outcome.
 * A failure without a row is reported immediately and unchanged.
 */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import * as Encryption from "../../../../src/domain/encryption/Errors.ts"
import * as Engine from "../../../../src/domain/replication/engine/Errors.ts"
import { meanings, type Tag } from "../../../../src/domain/server/api/FailureMeaning.ts"
import * as RpcEndpoints from "../../../../src/layers/client/Endpoints.ts"
import * as RpcIdempotent from "../../../../src/layers/client/Idempotent.ts"
import * as Writes from "../../../../src/layers/client/Writes.ts"
import * as QuiescenceBarrierLive from "../../../../src/layers/encryption/cutover/QuiescenceBarrierLive.ts"
import * as NodeConfigLive from "../../../../src/layers/node/NodeConfigLive.ts"
import * as RetryPolicies from "../../../../src/layers/server/forwarding/RetryPolicies.ts"
import { serve } from "../../../support/StubNode.ts"
import { wayTo } from "../../../support/WayToNode.ts"

interface Failure {
  readonly _tag: string
  readonly message: string
}

/**
 * The policies that retry after each failure.
 *
 * `read` and `write` are a client of several nodes, `session` is a client with a session, and `enable` is
 * the command's two enable requests. On a node, `held` also waits for a cutover, `twice` is for requests
 * that cannot apply twice, `across` is for an enable, and `election` is for other administration. The
 * policies after `open:` report an unknown outcome to their caller.
 */
const expectedPolicies: Partial<Record<Tag, string>> = {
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
  // Retried under a new session, because nothing was applied under the old session.
  SessionUnknown: "session",
  TooManyProposals: "session enable"
}

/** Real instances of the failures whose fields matter, not only their tag. */
const instances: Readonly<Record<string, Failure>> = Object.fromEntries(
  [
    new Encryption.CutoverInFlight({}),
    new Engine.LeaderLost({ leader: 1, cause: "it fell" }),
    new Engine.LeaderNotReady({ awaits: "noop" }),
    new Engine.NotLeader({ leader: undefined }),
    new Engine.ProposalSuperseded({ index: 1 }),
    new Encryption.RotationOutcomeUnknown({ purpose: "raft", replaces: 1, cause: "it fell" })
  ].map((failure) => [failure._tag, failure])
)

/** Fails with these tags in order and repeats the last forever. The tag `done` succeeds. */
const scripted = (...tags: ReadonlyArray<string>): Effect.Effect<never, Failure> => {
  let attempts = 0
  return Effect.suspend(() => {
    const tag = tags[Math.min(attempts, tags.length - 1)]!
    attempts += 1
    if (tag === "done") return Effect.succeed(tag as never)
    return Effect.fail(instances[tag] ?? { _tag: tag, message: tag })
  })
}

type Ask = (attempt: Effect.Effect<never, Failure>) => Effect.Effect<unknown, Failure, Scope.Scope>

/** Sends a client's write to a node that responds with `attempt`. */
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

const policiesFor = Effect.fnUntraced(function* (tag: string, endpoints: Endpoints) {
  const patience = yield* RetryPolicies.make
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
  const retrying: Array<string> = []
  for (const [name, ask] of Object.entries(ways)) {
    const result = yield* Effect.result(ask(scripted(tag, "done")))
    if (result._tag === "Success") retrying.push(name)
  }
  const open: Array<string> = []
  const afterOpen = yield* Effect.flip(writing(scripted(tag, "SpaceLow")))
  if (retrying.includes("session") && afterOpen._tag === "WriteOutcomeUnknown") open.push("session")
  const atDeadline = RpcIdempotent.ask(scripted(tag, "EndpointUnreachable"), { deadlineMillis: 50 })
  const isReported = (yield* Effect.flip(atDeadline))._tag === tag
  if (retrying.includes("enable") && isReported && tag !== "EndpointUnreachable")
    open.push("enable")
  return [retrying.join(" "), ...(open.length > 0 ? [`open: ${open.join(" ")}`] : [])].join("; ")
}, Effect.scoped)

const services = Layer.mergeAll(
  NodeConfigLive.layer({ proposalTimeoutMillis: 1_000 }),
  QuiescenceBarrierLive.layer
)

it.live(
  "for every error tag, each retry policy retries the request, reports an unknown outcome or returns the error, as the table of expectations lists",
  () =>
    Effect.gen(function* () {
      const node = serve({ beforeWrite: Effect.void })
      const endpoints = yield* RpcEndpoints.make([yield* node, yield* node])
      const actualPolicies: Record<string, string> = {}
      for (const tag of Object.keys(meanings)) {
        const words = yield* policiesFor(tag, endpoints)
        if (words !== "") actualPolicies[tag] = words
      }
      expect(actualPolicies).toEqual(expectedPolicies)
    }).pipe(Effect.provide(services))
)
