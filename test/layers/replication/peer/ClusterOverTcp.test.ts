/** Tests whole nodes over real sockets, with a log that is compacted early (SPEC §9, §15, §16). */

import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { keptPorts } from "../../../../scripts/processes/KeptPort.ts"
import * as BootstrapList from "../../../../src/domain/replication/peer/BootstrapList.ts"
import { MemoryDisk } from "../../../../src/layers/storage/MemoryDisk.ts"
import { until } from "../../../contracts/Transport.ts"
import * as TcpNode from "../../../support/TcpNode.ts"

const settings = { tickMillis: 20, compactionEntries: 20, compactionTailEntries: 5 }

const open = (list: BootstrapList.BootstrapList, at: number, disk: MemoryDisk) =>
  TcpNode.open(list, at, disk, { settings })

const bytes = (text: string) => new TextEncoder().encode(text)

it.live(
  "a restarted member catches up from a snapshot if the leader has compacted the entries that it missed",
  () =>
    Effect.scoped(
      Effect.gen(function* () {
        const ports = yield* keptPorts(3)
        const text = ports.map((port, at) => `n${at + 1}=127.0.0.1:${port}`).join(",")
        const list = BootstrapList.parse(text)!
        const disks = list.map(() => new MemoryDisk())
        const nodes = yield* Effect.forEach(disks, (disk, at) => open(list, at, disk), {
          concurrency: "unbounded"
        })
        const leads = () => nodes.find(({ engine }) => engine.intake()._tag === "Open")
        // The members reconnect after the founding. Two of them must be a quorum from here on.
        yield* Effect.eventually(
          Effect.andThen(
            until(() => leads() !== undefined),
            () => leads()!.store.put(bytes("first"), bytes("v"))
          )
        )
        yield* until(() =>
          nodes.every(
            ({ applier }) => applier.position.index === leads()?.engine.status().lastIndex
          )
        )
        const leader = leads()!
        const away = nodes.findIndex((node) => node !== leader)
        yield* nodes[away]!.stop
        for (let at = 0; at < 60; at += 1) {
          yield* leader.store.put(bytes(`k${at}`), bytes(`v${at}`))
        }
        const behind = disks[away]!
        // Compaction is considered only when an entry is applied.
        while (leader.engine.status().firstIndex <= 40) {
          yield* leader.store.put(bytes("more"), bytes("v"))
        }

        const again = yield* open(list, away, behind)
        yield* until(() => again.applier.position.index >= leader.applier.position.index)
        // The member never received the earlier entries. It received a snapshot instead.
        expect(again.engine.status().firstIndex).toBeGreaterThan(40)
        expect([...again.applier.members.byId.keys()]).toEqual([1, 2, 3])
        const stored = yield* again.store.get(bytes("k0"), { stale: true })
        expect(new TextDecoder().decode(stored?.value)).toBe("v0")
      })
    )
)
