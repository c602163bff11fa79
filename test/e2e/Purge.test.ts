/** SPEC §27: after `sealog purge`, even the holder of the KEK finds no deleted data in files or backups. */
import { randomBytes } from "node:crypto"
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { Kv, purge, runProcedure, SealogClient } from "../../src/client.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import { untilKnown } from "../../src/layers/procedures/ProcedureClient.ts"
import * as DeletedSecrets from "../support/DeletedSecrets.ts"
import { KekHolder } from "../support/KekHolder.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const live = Object.values(DeletedSecrets.live)

/** Starts three encrypted voters and a learner. */
const start = Effect.gen(function* () {
  const { all, fileOf } = yield* ProcessCluster.setUp(4)
  const kek = randomBytes(32)
  writeFileSync(fileOf("kek"), kek, { mode: 0o600 })
  const flags = ["--kek-file", fileOf("kek")]
  const [first, learner, voters] = [all[0]!, all[3]!, all.slice(0, 3)]
  yield* ProcessCluster.founded(voters, () => flags)
  const endpoints = voters.map(({ listen }) => listen)
  const run = (...line: Array<string>) => Process.sealog(...line, "--endpoint", endpoints.join())
  const succeed = (...line: Array<string>) =>
    Effect.tap(run(...line), ({ code, stderr }) => Effect.sync(() => expect(code, stderr).toBe(0)))
  yield* Effect.all(
    [
      ProcessCluster.serveAt(learner, [...flags, ...ProcessCluster.joinFlags(learner, first)]),
      ProcessCluster.addMember(first, learner, ["--learner"])
    ],
    { concurrency: 2 }
  )
  // Wait for the learner's snapshot. A later one would keep some secrets out of the learner's log.
  yield* succeed("kv", "put", "joined", "1")
  yield* ProcessCluster.get(learner, "joined")
  const holder = new KekHolder(kek, DeletedSecrets.all)
  const searchBackup = (name: string) =>
    Effect.map(succeed("snapshot", "save", "--out", fileOf(name)), () =>
      holder.search(readFileSync(fileOf(name)))
    )
  return { all, endpoints, holder, learner, run, searchBackup, succeed }
})

it.live(
  "a purge erases deleted key names and values from every LMDB page of every member, and from new backups",
  () =>
    Effect.gen(function* () {
      const { all, endpoints, holder, learner, run, searchBackup, succeed } = yield* start
      const client = yield* RpcClientSocket.connect(endpoints.map((text) => Endpoint.parse(text)!))
      yield* succeed("encryption", "rotate-dek", "--purpose", "storage")
      yield* DeletedSecrets.plant(client)

      // A scrub brings every member up to date, and erases none of the secrets.
      expect((yield* succeed("encryption", "scrub", "--again")).stdout).toContain("until a purge")
      for (const { directory } of all) {
        for (const part of ["state", "log"]) {
          expect(holder.searchDirectory(join(directory, part)), part).toEqual(DeletedSecrets.all)
        }
      }
      // A backup has neither the history nor the results of sessions.
      expect(yield* searchBackup("before")).toEqual(live)

      const [aside, stray] = ["state/damaged", "copy"].map((name) => join(learner.directory, name))
      mkdirSync(aside!)
      for (const to of [join(aside!, "data.mdb"), stray!])
        copyFileSync(join(learner.directory, "log/data.mdb"), to)
      const program = SealogClient.layer({ endpoints })
      const purging = yield* Effect.forkChild(run("purge", "--grace", "1"))
      yield* Effect.gen(function* () {
        while (purging.pollUnsafe() === undefined) yield* Effect.delay(Kv.put("load", "1"), 50)
      }).pipe(Effect.provide(program))
      const { code, stderr, stdout } = yield* Fiber.join(purging)
      expect([code, stdout]).toEqual([1, ""])
      expect(stderr).toMatch(
        /n4: deleted state\/damaged.*incomplete: n4 has copy in its data directory/s
      )
      const status = yield* run("status", "--check")
      expect([status.code, status.stdout + status.stderr]).toEqual([
        1,
        expect.stringContaining("sealog purge --resume")
      ])

      rmSync(stray!)
      const resumed = yield* succeed("purge", "--resume")
      expect(resumed.stdout).toMatch(/is gone from .*\(n1, n2, n3, n4\)\na purge cannot reach:/)
      expect(resumed.stderr).not.toContain("done in")
      for (const { directory } of all) expect(holder.searchDirectory(directory)).toEqual(live)
      expect(yield* searchBackup("after")).toEqual(live)
      yield* succeed("status", "--check")
      yield* succeed("check")
      expect((yield* run("kv", "watch", "--prefix", "erased", "--revision", "2")).stderr).toContain(
        "cannot watch"
      )
      expect((yield* Effect.flip(untilKnown(client, DeletedSecrets.firstWrite(client))))._tag).toBe(
        "SequenceForgotten"
      )
      expect(yield* Effect.provide(runProcedure(purge({ resume: true })), program)).toMatchObject({
        wasFinished: true
      })
    })
)
