/** The contract of `MemberChallenge`, run against each of its layers (SPEC §14). */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import type { CapabilityAnswer } from "../../src/domain/encryption/capability/CapabilityAnswer.ts"
import type { AskedKey, Challenge } from "../../src/domain/encryption/capability/Challenge.ts"
import { LogIndex } from "../../src/domain/Ids.ts"
import * as CapabilityLive from "../../src/layers/encryption/keys/CapabilityLive.ts"
import * as KeystoreLive from "../../src/layers/encryption/keys/KeystoreLive.ts"
import type { Capability } from "../../src/services/encryption/Capability.ts"
import type { Candidate } from "../../src/services/encryption/CapabilityGate.ts"
import { Keystore } from "../../src/services/encryption/Keystore.ts"
import { Boot } from "../../src/services/node/Boot.ts"
import type { MemberChallenge } from "../../src/services/replication/MemberChallenge.ts"
import { csprng, kek } from "../support/MemoryNode.ts"
import { openingOf } from "../support/PeerIdentities.ts"

const keystore = Layer.provide(KeystoreLive.layer, [csprng(5), kek()])
const epoch = { epoch: 7, takenBy: undefined }

/** Answers as a member that holds this suite's KEK. */
export const memberOf = (id: number) => {
  const opening = Layer.succeed(Boot, openingOf(id, { newestEpoch: () => epoch }))
  return Layer.provideMerge(
    CapabilityLive.layer,
    Layer.merge(opening, keystore)
  ) satisfies Layer.Layer<Capability | Boot | Keystore, unknown>
}

/** Answers as a node that holds the same KEK and is waiting to become a member. */
export const newcomerOf = (id: number) =>
  Effect.map(CapabilityLive.ofNewcomer, (capabilityOf) => capabilityOf(openingOf(id))).pipe(
    Effect.provide(keystore),
    Effect.orDie
  )

export interface Asking {
  readonly challenges: MemberChallenge["Service"]
  readonly member: Candidate
  readonly memberKeystore: Keystore["Service"]
  readonly newcomer: Candidate
  /** A candidate whose address has no listener. */
  readonly nobody: Candidate
}

/** Starts member 2 and newcomer 4, both ready to answer. */
export type Open = Effect.Effect<Asking, never, Scope.Scope>

const questionFor = Effect.fnUntraced(function* (purposes: ReadonlyArray<AskedKey["purpose"]>) {
  const { clusterId } = openingOf(1)
  const { draw } = yield* Keystore
  const keys: Array<AskedKey> = []
  for (const purpose of purposes) {
    const taken = new Set(keys.map(({ id }) => id))
    const { keyId: id, wrapped } = yield* draw({ purpose, clusterId, taken })
    keys.push({ id, wrapped, clusterId, purpose })
  }
  keys.sort((a, b) => a.id - b.id)
  return (requestId: bigint): Challenge => ({
    ...{ requestId, clusterId, keys },
    nonce: Buffer.alloc(32, Number(requestId))
  })
})
const question = questionFor(["raft"])

/** Checks that the expected node answers, and that its proof for every key is valid. */
const proves = Effect.fnUntraced(function* (
  id: number,
  { keys, nonce }: Challenge,
  answer: CapabilityAnswer
) {
  const { clusterId, incarnation, nodeName } = openingOf(id)
  expect(answer).toMatchObject({ nodeName, incarnation })
  const { proven } = yield* Keystore
  const subject = { nonce, clusterId, nodeName, incarnation }
  const keyIds = yield* proven(subject, keys, answer.proofs)
  expect(keyIds).toEqual(new Set(keys.map((key) => key.id)))
})

export function suite(name: string, open: Open): void {
  const live = (
    says: string,
    run: (asking: Asking) => Effect.Effect<void, unknown, Keystore | Scope.Scope>
  ) =>
    it.live(says, () =>
      Effect.flatMap(open, run).pipe(Effect.provide(keystore), Effect.scoped, Effect.orDie)
    )

  describe(`MemberChallenge: ${name}`, () => {
    live(
      "a challenged member returns its identity, and proves that it can unwrap the data keys",
      ({ challenges, member }) =>
        Effect.gen(function* () {
          const challenge = (yield* question)(3n)
          const answer = yield* challenges.ask(member, challenge)
          expect(answer).toMatchObject({ requestId: 3n, epoch: 7 })
          expect(answer.member).toEqual({ clusterId: openingOf(2).clusterId, id: 2 })
          yield* proves(2, challenge, answer)
        })
    )

    live(
      "a challenged node that is not a member yet also proves that it can unwrap the data keys",
      ({ challenges, newcomer }) =>
        Effect.gen(function* () {
          const challenge = (yield* question)(4n)
          const answer = yield* challenges.ask(newcomer, challenge)
          expect(answer).toMatchObject({ requestId: 4n, epoch: 0 })
          expect(answer.member).toBeUndefined()
          yield* proves(4, challenge, answer)
        })
    )

    for (const [held, which] of ["lower", "higher"].entries()) {
      live(
        `a member proves that it can unwrap both data keys, even if its keystore holds only the one with the ${which} id`,
        (asking) =>
          Effect.gen(function* () {
            const challenge = (yield* questionFor(["storage", "raft"]))(6n)
            const heldKey = { ...challenge.keys[held]!, createdIndex: LogIndex.make(1) }
            yield* asking.memberKeystore.unwrap([heldKey])
            yield* proves(2, challenge, yield* asking.challenges.ask(asking.member, challenge))
          })
      )
    }

    live("matches each of many concurrent challenges with its own answer", (asking) =>
      Effect.gen(function* () {
        const challengeOf = yield* question
        const ids = Array.from({ length: 20 }, (_, at) => BigInt(at + 1))
        const answers = yield* Effect.forEach(
          ids,
          (id) => {
            const node = id % 2n === 0n ? asking.member : asking.newcomer
            return Effect.map(asking.challenges.ask(node, challengeOf(id)), (answer) => ({
              asked: node.nodeName,
              answer
            }))
          },
          { concurrency: "unbounded" }
        )
        expect(answers.map(({ answer }) => answer.requestId)).toEqual(ids)
        for (const { answer, asked } of answers) expect(answer.nodeName).toBe(asked)
      })
    )

    live("fails with `noConnection` if no node listens", ({ challenges, nobody }) =>
      Effect.gen(function* () {
        const challenge = (yield* question)(5n)
        expect(yield* Effect.flip(challenges.ask(nobody, challenge))).toBe("noConnection")
      })
    )
  })
}
