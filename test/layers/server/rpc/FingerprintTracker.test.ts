/** SPEC §21: a node records its clients' key uses once a leader responds. */
import { Socket } from "node:net"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import type { KeyId, Pin } from "../../../../src/domain/Ids.ts"
import { NotLeader } from "../../../../src/domain/replication/engine/Errors.ts"
import * as FingerprintTracker from "../../../../src/layers/server/rpc/FingerprintTracker.ts"
import { AccessAdmin, type KeyUse } from "../../../../src/services/membership/AccessAdmin.ts"

const client = { pin: "ab".repeat(32) as Pin, hostName: "old" }

const seconds = (count: number) =>
  Effect.forEach(Array.from({ length: count }), () => TestClock.adjust(1_000), { discard: true })

it.effect(
  "a node retries recording which cluster fingerprint a client uses until a leader answers, and notices when the client disconnects",
  () => {
    const uses = new Set<KeyUse>()
    /** Whether the replicated state has recorded the use. */
    let isKnown = false
    let askedCount = 0
    let hasLeader = false
    let isConnected = () => false
    const admin = Layer.mock(AccessAdmin, {
      current: () => new Map(),
      isClosed: () => false,
      fingerprint: () => undefined,
      fileOf: () => "current",
      usersOf: () => [],
      saw: (_pin, _hostName, isOpen) => {
        isConnected = isOpen!
        if (!isKnown && uses.size === 0) uses.add({ pin: client.pin, keyId: 7 as KeyId })
      },
      unrecorded: () => [...uses],
      recorded: (use) => void uses.delete(use),
      record: () =>
        Effect.suspend(() => {
          askedCount += 1
          isKnown = hasLeader
          return hasLeader ? Effect.void : Effect.fail(new NotLeader({ leader: undefined }))
        })
    })
    return Effect.scoped(
      Effect.gen(function* () {
        const noteClient = yield* FingerprintTracker.make
        const socket = new Socket()
        noteClient(socket, client)
        yield* seconds(3)
        expect([isKnown, askedCount, uses.size], "cut off").toEqual([false, 3, 1])
        hasLeader = true
        yield* seconds(10)
        expect([isKnown, askedCount, uses.size]).toEqual([true, 4, 0])
        expect(isConnected()).toBe(true)
        socket.destroy()
        expect(isConnected()).toBe(false)
      })
    ).pipe(Effect.provide(admin))
  }
)
