/** The contract of `rotateDek`, for every way to call it: one call creates one data key (SPEC §18). */
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as FailureMeaning from "../../src/domain/server/api/FailureMeaning.ts"
import type { SuccessOf } from "../../src/domain/server/api/Operations.ts"
import type {
  EncryptionAdmin,
  RotateRequest
} from "../../src/services/encryption/EncryptionAdmin.ts"

export interface Subject {
  readonly rotateDek: (
    request: RotateRequest
  ) => Effect.Effect<SuccessOf<"RotateDek">, { readonly _tag: string }>
  /** The leader's own service, which shows what has happened. */
  readonly leader: EncryptionAdmin["Service"]
  /** While `count` is positive, a rotation takes effect, loses its answer, and lowers `count`. */
  readonly losses: { count: number }
}

export interface Options {
  readonly open: Effect.Effect<Subject, unknown, Scope.Scope>
  /** Whether the service looks up the key to replace, which lets it repeat any rotation. */
  readonly findsReplaced: boolean
}

export function suite(name: string, { findsReplaced, open }: Options): void {
  describe(`rotateDek: ${name}`, () => {
    it.effect.each([
      { isNamed: false, lossCount: 0 },
      { isNamed: true, lossCount: 0 },
      { isNamed: false, lossCount: 1 },
      { isNamed: true, lossCount: 1 }
    ])(
      "creates exactly one new DEK, even if the leader's response is lost: %j",
      ({ isNamed, lossCount }) =>
        Effect.gen(function* () {
          const { leader, losses, rotateDek } = yield* open
          for (const purpose of ["storage", "raft"] as const) {
            const activeId = () =>
              leader.status().keys.find((key) => key.isActive && key.purpose === purpose)!.id
            const [replaces, keyCount] = [activeId(), leader.status().keys.length]
            losses.count = lossCount
            const rotation = rotateDek(isNamed ? { purpose, replaces } : { purpose })
            if (lossCount === 0 || isNamed || findsReplaced) {
              expect(yield* rotation).toMatchObject({
                keyId: activeId(),
                replacedKeyId: replaces,
                wasAlreadyRotated: lossCount > 0
              })
            } else expect(yield* Effect.flip(rotation)).toSatisfy(FailureMeaning.isOutcomeUnknown)
            expect([losses.count, leader.status().keys.length]).toEqual([0, keyCount + 1])
          }
        })
    )
  })
}
