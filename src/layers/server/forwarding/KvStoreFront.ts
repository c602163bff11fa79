/**
 * Provides `KvStore` on any member. Writes and sessions are forwarded to the leader, and temporary rejections
 * are retried (SPEC §9, §13). A single write is a frame of one, so only frames are forwarded.
 *
 * This node serves reads itself. They are linearizable even on a follower, which first catches up to the
 * leader's commit index. {@link RetryPolicies} never retries a write that could then be applied twice.
 * Proof: `test/layers/server/forwarding/Forwarding.test.ts`, `test/layers/node/Sealog.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { MemberId } from "../../../domain/Ids.ts"
import { invariant } from "../../../domain/Invariant.ts"
import * as Limits from "../../../domain/Limits.ts"
import { NotLeader } from "../../../domain/replication/engine/Errors.ts"
import type * as KvFrame from "../../../domain/server/api/KvFrame.ts"
import type { QuiescenceBarrier } from "../../../services/encryption/QuiescenceBarrier.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { stillAllowed } from "../../../services/server/RequestCaller.ts"
import { KvStore, type RangeOptions, type Together } from "../../../services/store/KvStore.ts"
import * as WriteMethods from "../../base/calls/WriteMethods.ts"
import * as WriteDeadline from "../../base/runtime/WriteDeadline.ts"
import * as ReadPayloads from "../../base/wire/ReadPayloads.ts"
import * as ForwardedOutcome from "./ForwardedOutcome.ts"
import * as Forwarding from "./Forwarding.ts"
import * as InterruptedWrites from "./InterruptedWrites.ts"
import * as OtherCopies from "./OtherCopies.ts"
import * as RetryPolicies from "./RetryPolicies.ts"
import * as Routes from "./Routes.ts"

const largeBytesMin = 64 * Limits.kibibyte

const make = Effect.gen(function* () {
  const store = yield* KvStore
  const { here, leader, orAtLeader } = yield* Routes.make
  const { eachDuringCutover } = yield* RetryPolicies.make
  const askOthers = yield* OtherCopies.make
  const { abandonedWrites, track } = yield* InterruptedWrites.InterruptedWrites
  const { proposalTimeoutMillis } = yield* NodeConfig
  const { raiseRevision, together } = store
  invariant(together !== undefined, "a node's store serves frames")
  const attempt = makeAttempt(together.writeAll, orAtLeader.write)
  /** The large writes in flight. Each can make any value large. */
  let largeWriteCount = 0
  const writeAll: WriteAll = (writes, judge, withExpiry) => {
    const writing = eachDuringCutover(writes, (pending) => attempt(pending, judge, withExpiry))
    return writes.every(({ content }) => content.length <= largeBytesMin)
      ? writing
      : Effect.acquireUseRelease(
          Effect.sync(() => largeWriteCount++),
          () => writing,
          () => Effect.sync(() => largeWriteCount--)
        )
  }
  const range = (options: RangeOptions) =>
    Effect.catchTag(here("KvRange", store.range(options)), "ValueCorrupted", (damage) =>
      askOthers(
        damage,
        (member) => member.KvRange(ReadPayloads.ofRange({ ...options, viewId: undefined })),
        options
      )
    )
  return KvStore.of({
    get: (key, options) =>
      Effect.catchTag(here("KvGet", store.get(key, options)), "ValueCorrupted", (damage) =>
        askOthers(
          damage,
          (member) =>
            Effect.map(member.KvGet(ReadPayloads.ofGet(key, options)), ({ found }) => found),
          options
        )
      ),
    range: (options) =>
      options.skipsDamaged === true
        ? Effect.catchTag(range({ ...options, skipsDamaged: false }), "ValueCorrupted", () =>
            // The first attempt still holds the room.
            here("KvRange", store.range({ ...options, room: undefined }))
          )
        : range(options),
    ...WriteMethods.ofFrames(
      writeAll,
      ({ atLeast, room, ...txn }) =>
        Effect.catchTag(
          leader("KvTxn", txn, store.txn({ ...txn, atLeast, room })),
          "ValueCorrupted",
          (damage) => askOthers(damage, (member) => member.KvTxn(txn))
        ),
      (write) => track(WriteDeadline.within(proposalTimeoutMillis, write))
    ),
    abandonedWrites,
    identity: store.identity,
    openSession: (sessionId) =>
      leader("KvOpenSession", { sessionId }, store.openSession(sessionId)),
    closeSession: (sessionId) =>
      leader("KvCloseSession", { sessionId }, store.closeSession(sessionId)),
    ...(raiseRevision && {
      raiseRevision: (atLeast) => leader("KvRaiseRevision", { atLeast }, raiseRevision(atLeast))
    }),
    together: {
      storedBytesOf: (key) =>
        largeWriteCount > 0 ? Limits.valueBytesMax : together.storedBytesOf(key),
      getAll: (keys, options) =>
        Effect.flatMap(here("KvGetAll", together.getAll(keys, options)), (answers) =>
          answers.some(OtherCopies.isDamage)
            ? OtherCopies.completeFrame(askOthers, ReadPayloads.ofGetAll(keys, options), answers)
            : Effect.succeed(answers)
        ),
      writeAll
    }
  })
})

type WriteAll = Together["writeAll"]

type Writes = ReadonlyArray<KvFrame.Write>
type Answers = ReadonlyArray<KvFrame.Answer>

/** Tries each write once on this node. Writes that need the leader are forwarded together in one message. */
const makeAttempt =
  (writeHere: WriteAll, orAtLeader: Effect.Success<ReturnType<typeof Forwarding.make>>): WriteAll =>
  (writes, judge, withExpiry = false) => {
    const here = (allowed: Writes) => writeHere(allowed, undefined, withExpiry)
    const tried =
      judge === undefined
        ? // The request was authorized as a whole, and its caller may have lost access since.
          Effect.andThen(Effect.flatten(stillAllowed), here(writes))
        : Effect.suspend(() => askWhere(isOpen, writes, writes.map(judge()), here))
    return Effect.flatMap(tried, (answers) => {
      // Pass every write that failed with `NotLeader` to `orAtLeader`, even if no leader is known. If this
      // node was removed from the cluster, `orAtLeader` adds that fact to the error.
      const refusal = answers.find(Forwarding.isElsewhere) ?? answers.find(isNotLeader)
      if (refusal === undefined) return Effect.succeed(answers)
      // Despite the cast, `leaderId` is undefined if no leader is known. In that case `orAtLeader` sends
      // nothing, so the id is never used.
      const leaderId = refusal.leader as MemberId
      return askWhere(isNotLeader, writes, answers, (pending) =>
        orAtLeader(Effect.fail(refusal), (leader) =>
          leader.KvWriteAll({ writes: pending, withExpiry })
        ).pipe(
          Effect.map((sent) => sent.answers.map((each) => ForwardedOutcome.ofCall(leaderId, each))),
          Effect.catch((failure) => Effect.succeed(pending.map(() => failure)))
        )
      )
    })
  }

const isOpen = (answer: KvFrame.Answer): boolean => answer === undefined
const isNotLeader = (answer: KvFrame.Answer): answer is NotLeader => answer instanceof NotLeader

/** Replaces each answer that matches with the answer that `ask` gives to its write. */
function askWhere(
  matches: (answer: KvFrame.Answer) => boolean,
  writes: Writes,
  answers: Answers,
  ask: (writes: Writes) => Effect.Effect<Answers>
): Effect.Effect<Answers> {
  if (answers.every(matches)) return ask(writes)
  if (!answers.some(matches)) return Effect.succeed(answers)
  return Effect.map(ask(writes.filter((_, place) => matches(answers[place]))), (results) => {
    let next = 0
    return answers.map((answer) => (matches(answer) ? results[next++] : answer))
  })
}

/** Adds forwarding and retries to the node's own `KvStore`. */
export const layer: Layer.Layer<KvStore, never, KvStore | OtherCopies.Needs | QuiescenceBarrier> =
  Layer.provide(Layer.effect(KvStore, make), InterruptedWrites.layer)
