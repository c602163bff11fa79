/** SPEC §15, §22: who runs the cluster brings it to the level of what he asks for; a client does not. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type { Pin } from "../../../src/domain/Ids.ts"
import * as Level from "../../../src/domain/membership/level/Level.ts"
import { MemoryDisk } from "../../../src/layers/storage/MemoryDisk.ts"
import { AppliedState } from "../../../src/services/replication/AppliedState.ts"
import { RequestCaller } from "../../../src/services/server/RequestCaller.ts"
import { Watch } from "../../../src/services/store/Watch.ts"
import { memoryNode } from "../../support/MemoryNode.ts"
import { ready } from "../../support/NodeCalls.ts"

it.effect(
  "turning on the change history at too low a format level raises the level for an embedding program, but fails with UpgradeUnfinished for a remote client",
  () =>
    Effect.gen(function* () {
      yield* ready
      const applied = yield* AppliedState
      const { keep } = yield* Watch
      const client = { _tag: "Client", pin: "ab".repeat(32) as Pin } as const
      const refusal = yield* Effect.flip(Effect.provideService(keep({}), RequestCaller, client))
      expect(refusal._tag).toBe("UpgradeUnfinished")
      expect(applied.members.level).toBe(Level.first)
      expect(yield* keep({})).toMatchObject({ since: 1 })
      expect(applied.members.level).toBe(Level.watchesAndLeases)
      expect(yield* Effect.provideService(keep({}), RequestCaller, client)).toMatchObject({
        since: 1
      })
    }).pipe(Effect.provide(memoryNode({ disk: new MemoryDisk(), level: Level.first })))
)
