/** The operator of the last copy learns which keys are lost, and saves the rest (SPEC §26). */

import { existsSync, truncateSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as NodeServices from "@effect/platform-node/NodeServices"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { type LeaseId, NodeName } from "../../../../src/domain/Ids.ts"
import {
  KvStore,
  Member,
  NodeProcedures,
  restoreSnapshot,
  runProcedure
} from "../../../../src/index.ts"
import * as Recovery from "../../../../src/layers/node/restore/Recovery.ts"
import { verifySnapshot } from "../../../../src/layers/node/restore/SnapshotVerify.ts"
import * as KvExport from "../../../../src/layers/procedures/KvExport.ts"
import * as NodeFront from "../../../../src/layers/server/forwarding/NodeFront.ts"
import { LevelLimit } from "../../../../src/services/membership/LevelLimit.ts"
import { Leases } from "../../../../src/services/store/Leases.ts"
import { run } from "../../../support/CommandInProcess.ts"
import { encrypted, flip } from "../../../support/FlippedRows.ts"
import { founders, inTime } from "../../../support/FrontedCluster.ts"
import { lmdbNode } from "../../../support/LmdbNode.ts"
import { kek } from "../../../support/MemoryNode.ts"
import { enableStorage, get, put, ready, text } from "../../../support/NodeCalls.ts"
import { temporaryDirectory } from "../../../support/ProcessSealog.ts"
import { servedNode } from "../../../support/ServedNode.ts"
import { uncheckedBackup } from "../../../support/UncheckedBackup.ts"

const nodeName = NodeName.make("n1")
const lost = [{ key: "b", keyBase64: "Yg==" }]
const fill = Effect.forEach([..."abc"], (key) => put(key, key))
const values = Effect.forEach([..."abc"], (key) => get(key))
const nodeIn = (directory: string, level: number) =>
  Layer.provide(
    Layer.provideMerge(NodeFront.layer, lmdbNode({ directory, nodeName, beginSealed: true })),
    [kek(), Logger.layer([]), Layer.succeed(LevelLimit, level)]
  )

it.live(
  "`kv export` fails at a damaged key and suggests `--skip-damaged`, which then exports the other keys",
  () =>
    Effect.gen(function* () {
      const { address, node } = yield* servedNode
      yield* Effect.provideContext(Effect.all([enableStorage, fill, flip("kv", "b")]), node)
      const out = join(yield* temporaryDirectory, "out")
      const flags = ["--endpoint", address, "--out", out]
      for (const command of [
        ["kv", "export"],
        ["snapshot", "save"]
      ]) {
        const { code, stderr } = yield* run([...command, ...flags])
        expect(stderr).toMatch(/sealog check.*--skip-damaged/)
        expect([code === 0, existsSync(out)]).toEqual([false, false])
      }
      const { stderr, stdout } = yield* run(["kv", "export", ...flags, "--skip-damaged", "--json"])
      expect(stderr).toContain("lost: the key b")
      expect(JSON.parse(stdout)).toMatchObject({ count: 2, lost })
      expect((yield* run(["kv", "import", out, "--endpoint", address])).code).toBe(0)
    })
)

it.live(
  "recover advises restoring a backup, and creates nothing, if both the log and the state file are truncated",
  () =>
    Effect.gen(function* () {
      const [directory, into] = [yield* temporaryDirectory, join(yield* temporaryDirectory, "new")]
      yield* Effect.provide(fill, nodeIn(directory, 11))
      for (const folder of ["log", "state/0"])
        truncateSync(join(directory, folder, "data.mdb"), 8192)
      const { stderr } = yield* run([
        "recover",
        "--data-dir",
        directory,
        "--into",
        into,
        "--skip-damaged"
      ])
      expect(stderr).toContain("restore a backup")
      expect(existsSync(into)).toBe(false)
    })
)

it.effect("an export loses nothing if each member has a different damaged key", () =>
  Effect.gen(function* () {
    const { at, cluster, leader } = yield* encrypted(11)
    for (const [place, name] of founders.entries())
      yield* cluster.on(name, flip("kv", "abc"[place]!))
    const { range } = yield* at(leader, KvStore)
    const summary = yield* inTime(
      KvExport.toWriter({ range, skipsDamaged: true }, "", () => Effect.void)
    )
    expect(summary).toMatchObject({ count: 3, lost: [] })
  })
)

it.live(
  "the error of recover shows the full path of a damaged file, even if the path has a semicolon",
  () =>
    Effect.gen(function* () {
      const root = join(yield* temporaryDirectory, "a;b")
      const [directory, into] = [join(root, "old"), join(root, "new")]
      yield* Effect.provide(fill, nodeIn(directory, 11))
      truncateSync(join(directory, "state/0/data.mdb"), 0)
      const recovering = Recovery.recover({
        directory,
        into,
        keepsAccess: false,
        skipsDamaged: false
      })
      const failure = yield* Effect.flip(Effect.provide(Effect.scoped(recovering), kek()))
      expect(failure).toMatchObject({
        _tag: "SurvivorDamaged",
        detail: expect.stringMatching(/a;b\/.*data\.mdb is damaged \(empty\)$/)
      })
    })
)

describe.each([11, 12])("at format level %i", (level) => {
  const on = <A, E, R>(directory: string, work: Effect.Effect<A, E, R>) =>
    Effect.provide(Effect.andThen(ready, work), nodeIn(directory, level), { local: true })

  it.live(
    "`recover` with `skipsDamaged` rescues the other keys of a node that halted at a damaged row",
    () =>
      Effect.gen(function* () {
        const [directory, into] = [
          yield* temporaryDirectory,
          join(yield* temporaryDirectory, "new")
        ]
        const compare = KvStore.use(({ txn }) =>
          txn({
            compares: [{ _tag: "Value", key: text("b"), operator: "equal", value: text("b") }],
            onSuccess: [],
            onFailure: [{ _tag: "Delete", key: text("a") }]
          })
        )
        // With a whole log, `recover` would lose nothing.
        yield* Effect.andThen(fill, runProcedure(NodeProcedures.compact())).pipe(
          Effect.provide(Member.layerKv({ directory, nodeName, beginSealed: true })),
          Effect.provide([kek(), Logger.layer([]), Layer.succeed(LevelLimit, level)])
        )
        yield* on(directory, Effect.all([flip("kv", "b"), Effect.flip(compare)]))
        const recover = (skipsDamaged: boolean) =>
          Recovery.recover({ directory, into, keepsAccess: false, skipsDamaged }).pipe(
            Effect.scoped,
            Effect.provide(kek()),
            Effect.provideService(LevelLimit, level)
          )
        expect(yield* Effect.flip(recover(false))).toMatchObject({
          _tag: "SurvivorDamaged",
          canSkip: true
        })
        expect(yield* recover(true)).toMatchObject({
          lost: [{ key: text("b") }],
          incomplete: { cause: { _tag: "ApplyFailed" } }
        })
        expect(yield* on(into, values)).toEqual(["a", undefined, "c"])
      })
  )

  it.live(
    "verify and restore detect damaged rows in a backup, and `skipsDamaged` restores the other keys with their leases",
    () =>
      Effect.gen(function* () {
        const root = yield* temporaryDirectory
        const [from, directory] = [join(root, "backup"), join(root, "new")]
        const [sound, damaged] = ["31".repeat(16), "32".repeat(16)] as [LeaseId, LeaseId]
        yield* on(
          join(root, "old"),
          Effect.gen(function* () {
            for (const leaseId of [sound, damaged])
              yield* (yield* Leases).grant({ leaseId, ttlMillis: 3_600_000 })
            for (const key of "abc")
              yield* (yield* KvStore).put(text(key), text(key), {
                lease: key === "c" ? damaged : sound
              })
            yield* Effect.all([flip("kv", "b"), flip("leases", "2222")])
            writeFileSync(from, yield* uncheckedBackup)
          })
        )
        const options = { from, directory, nodeName, allowsUnauthenticated: true }
        const verify = runProcedure(verifySnapshot({ from, allowsUnauthenticated: true }))
        expect(yield* Effect.flip(verify)).toMatchObject({
          _tag: "SnapshotValuesUnreadable",
          unreadable: 2
        })
        expect(yield* Effect.flip(runProcedure(restoreSnapshot(options)))).toMatchObject({
          hasDamagedRow: true
        })
        const restored = yield* runProcedure(restoreSnapshot({ ...options, skipsDamaged: true }))
        expect(restored).toMatchObject({
          keyCount: 2,
          lost: [{ key: Uint8Array.from(text("b")) }],
          damagedLeases: [damaged]
        })
        const revokeAll = Leases.use(({ revoke }) =>
          Effect.forEach([sound, damaged], (id) => revoke(id))
        )
        const [before, , , after] = yield* on(
          directory,
          Effect.all([values, put("b", "new"), revokeAll, values])
        )
        expect([before, after]).toEqual([
          ["a", undefined, "c"],
          [undefined, "new", undefined]
        ])
      }).pipe(Effect.provide([kek(), NodeServices.layer]))
  )
})
