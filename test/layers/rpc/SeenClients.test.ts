/** SPEC §21: a node records its clients' key uses once a leader responds. Open connections count as uses. */
import { EventEmitter } from "node:events"
import type { Socket } from "node:net"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as TestClock from "effect/testing/TestClock"
import { NotLeader } from "../../../src/domain/engine/Errors.ts"
import * as SeenKeys from "../../../src/domain/grants/SeenKeys.ts"
import type { KeyId, Pin } from "../../../src/domain/Ids.ts"
import * as SeenClients from "../../../src/layers/rpc/SeenClients.ts"
import { AccessAdmin, type KeyUse } from "../../../src/services/administration/AccessAdmin.ts"

const client = { pin: "ab".repeat(32) as Pin, hostName: "old" }

const seconds = (count: number) =>
  Effect.forEach(Array.from({ length: count }), () => TestClock.adjust(1_000), { discard: true })

it.effect(
  "a client is recorded when a leader answers, and noted again while it is connected",
  () => {
    const uses = new Set<KeyUse>()
    /** Whether the replicated state has recorded the use. */
    let isKnown = false
    let askedCount = 0
    let hasLeader = false
    const admin = Layer.mock(AccessAdmin, {
      current: () => new Map(),
      isClosed: () => false,
      fingerprint: () => undefined,
      fileOf: () => "current",
      saw: () => {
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
        const noteClient = yield* SeenClients.make
        const socket = new EventEmitter() as Socket
        noteClient(socket, client)
        yield* seconds(3)
        expect([isKnown, askedCount, uses.size], "cut off").toEqual([false, 3, 1])
        hasLeader = true
        yield* seconds(10)
        expect([isKnown, askedCount, uses.size]).toEqual([true, 4, 0])
        // Another program of the client has used a new access file, which replaces the recorded use.
        isKnown = false
        yield* TestClock.adjust(SeenKeys.notedWithinMillis)
        expect([isKnown, askedCount], "it is still connected").toEqual([true, 5])
        socket.emit("close")
        isKnown = false
        yield* seconds(60)
        expect([isKnown, askedCount]).toEqual([false, 5])
      })
    ).pipe(Effect.provide(admin))
  }
)
