/**
 * Implements `KvStore` on this node, by encoding each call for the state machine (SPEC §7).
 *
 * A request that exceeds the limits is refused before it is proposed, because applying such a request would
 * halt the node. Proof: `test/layers/store/KvStore.test.ts`, `test/layers/node/Node.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as SidecarState from "../../domain/encryption/SidecarState.ts"
import type { Revision } from "../../domain/Ids.ts"
import { invariant } from "../../domain/Invariant.ts"
import { answerBytesMax } from "../../domain/Limits.ts"
import * as Level from "../../domain/membership/level/Level.ts"
import * as Weight from "../../domain/replication/engine/Weight.ts"
import { RequestDied, sequenceReused } from "../../domain/server/api/Errors.ts"
import * as FailureMeaning from "../../domain/server/api/FailureMeaning.ts"
import * as KvFrame from "../../domain/server/api/KvFrame.ts"
import * as Expiry from "../../domain/store/expiry/Expiry.ts"
import * as Command from "../../domain/store/kv/Command.ts"
import { TxnReadTooLarge } from "../../domain/store/kv/Errors.ts"
import type { KvResult } from "../../domain/store/kv/Result.ts"
import * as RevisionCommand from "../../domain/store/kv/RevisionCommand.ts"
import * as Txn from "../../domain/store/kv/Txn.ts"
import { UpgradeUnfinished } from "../../domain/store/watch/Errors.ts"
import { Boot } from "../../services/node/Boot.ts"
import { AppliedState } from "../../services/replication/AppliedState.ts"
import { Sidecar } from "../../services/replication/Sidecar.ts"
import { StateStore } from "../../services/storage/StateStore.ts"
import { Coordinator, type RequestTraits } from "../../services/store/Coordinator.ts"
import { KeyExpiry } from "../../services/store/KeyExpiry.ts"
import { KvStore, type Together } from "../../services/store/KvStore.ts"
import { Replica } from "../../services/store/Replica.ts"
import * as WriteMethods from "../base/calls/WriteMethods.ts"
import * as WriteDeadline from "../base/runtime/WriteDeadline.ts"
import * as ConflictLifetime from "./ConflictLifetime.ts"
import * as DeletePace from "./DeletePace.ts"
import * as KvReads from "./KvReads.ts"
import * as ReplicaLive from "./ReplicaLive.ts"
import * as WriteAdmission from "./WriteAdmission.ts"

const make = Effect.gen(function* () {
  const applied = yield* AppliedState
  const coordinator = yield* Coordinator
  const { clusterId } = yield* Boot
  const sidecar = yield* Sidecar
  const replica = yield* ReplicaLive.make
  const reads = yield* KvReads.make(replica)
  const { openSession } = yield* Replica
  const { reader } = yield* StateStore
  const propose = yield* makeWriteAll
  const { clear } = yield* KeyExpiry
  const writeAll: Together["writeAll"] = (writes, _judge, withExpiry) =>
    Effect.flatMap(propose(writes), (answers) => {
      // A lone write holds up no other, so it waits here. Its retries would sleep, perhaps on a test clock.
      if (writes.length === 1 && FailureMeaning.isOfExpiry(answers[0])) {
        const deletion = WriteDeadline.limit(clear(Expiry.keysSeenBy(writes[0]!.command)))
        return Effect.match(deletion, { onSuccess: () => answers, onFailure: (late) => [late] })
      }
      return withExpiry
        ? ConflictLifetime.addTo(replica.view, writes, answers)
        : Effect.succeed(answers)
    })
  const { unlessRefused } = WriteMethods

  return KvStore.of({
    ...WriteMethods.ofFrames(writeAll, ({ atLeast, room, ...txn }) =>
      Effect.flatMap(reads.txn({ ...txn, _tag: "Txn" }, { atLeast, room }), doneOf)
    ),
    get: (key, options) => unlessRefused(Txn.keyRefusalOf(key), () => reads.get(key, options)),
    range: (options) => {
      const { continuation, limit, span } = options
      return unlessRefused(Command.rangeRefusalOf({ span, limit, continuation }), () =>
        reads.range(options)
      )
    },
    identity: Effect.sync(() => ({
      clusterId,
      isEncrypted: SidecarState.phase(sidecar.state()) === 2
    })),
    openSession,
    closeSession: replica.closeSession,
    raiseRevision: Effect.fnUntraced(function* (atLeast) {
      const refusal = RevisionCommand.refusalOf(atLeast)
      if (refusal !== undefined) return yield* refusal
      // A lagging member might not know the cluster's level yet.
      yield* replica.caughtUp
      if (applied.revision < atLeast) {
        if (applied.members.level < Level.raisedRevision) return yield* new UpgradeUnfinished({})
        yield* coordinator.raiseRevision(atLeast as Revision)
      }
      return { revision: applied.revision }
    }),
    together: {
      getAll: reads.getAll,
      storedBytesOf: (key) => Weight.storedBytesOf(reader, key),
      writeAll
    }
  })
})

function doneOf(result: KvResult) {
  if (result._tag === "TxnReadTooLarge")
    return Effect.fail(new TxnReadTooLarge({ bytesMax: answerBytesMax }))
  invariant(result._tag === "TxnDone", "a result must match its transaction")
  const { _tag, ...done } = result
  return Effect.succeed(done)
}

/** Builds the one call that proposes writes. */
const makeWriteAll = Effect.gen(function* () {
  const coordinator = yield* Coordinator
  const pace = yield* DeletePace.make
  const admit = yield* WriteAdmission.make
  const { reader } = yield* StateStore
  const { isAdmitted } = WriteAdmission
  const traitsOf = ({ command }: KvFrame.Write): RequestTraits => ({
    answerBytesMax: KvFrame.answerBytesOf(command),
    isFreeing: DeletePace.keyCountOf(command) > 0,
    weigh: command._tag === "Txn" ? () => Weight.ofTxn(reader, command) : undefined
  })
  const proposeAll = (writes: ReadonlyArray<KvFrame.Write>) =>
    coordinator.proposeAll(writes, traitsOf)
  return (writes: ReadonlyArray<KvFrame.Write>): Effect.Effect<ReadonlyArray<KvFrame.Answer>> =>
    Effect.suspend(() =>
      admit(writes, (admissions) =>
        Effect.map(pace.runAll(admissions.filter(isAdmitted), proposeAll), (outcomes) => {
          let next = 0
          return admissions.map((admission) =>
            isAdmitted(admission) ? answerTo(admission, outcomes[next++]!) : admission
          )
        })
      )
    )
})

/**
 * Checks that the outcome fits the write: a put must not get the result of a delete, for example. A mismatch
 * means that the client used the same sequence number for two different writes.
 */
const answerTo = ({ command }: KvFrame.Write, outcome: Outcome): KvFrame.Answer =>
  !(outcome instanceof Uint8Array) || KvFrame.isAnswerTo(command, outcome)
    ? outcome
    : new RequestDied({ endpoint: "", cause: sequenceReused })

type Outcome = Effect.Success<ReturnType<Coordinator["Service"]["proposeAll"]>>[number]

export const layer = Layer.effect(KvStore, make)
