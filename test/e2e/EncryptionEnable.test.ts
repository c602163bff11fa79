/**
 * `sealog encryption enable` (SPEC §12, §18): one command from a cluster in clear to one that has nothing in
 * clear, whoever kills it on the way; and nothing without a confirmation.
 */

import { spawnSync } from "node:child_process"
import { existsSync, globSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as DiskScan from "../../scripts/processes/DiskScan.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

const canary = "this was written in clear"
const numbers = Array.from({ length: 2_000 }, (_, at) => at)
const valueOf = (at: number) => `${canary}, as number ${at}, `.repeat(10)

interface Answer {
  readonly isClean: boolean
  readonly storageEnvelope: { readonly index: number; readonly wasAlreadyActive: boolean }
  readonly dryRun: { readonly accepted: boolean; readonly wasAlreadyActive: boolean }
  readonly cutover: { readonly cutoverIndex: number; readonly wasAlreadyActive: boolean }
  readonly rewrite: { readonly endedIndex: number; readonly wasAlreadyBegun: boolean }
  readonly scrub: { readonly members: ReadonlyArray<{ readonly wasClean: boolean }> }
  readonly audit: { readonly isClean: boolean; readonly members: ReadonlyArray<unknown> }
}

const commandOf = (cluster: ProcessCluster.SealedCluster) => [
  ...["encryption", "enable", "--endpoint"],
  cluster.names.map((name) => Endpoint.format(cluster.endpointOf(name))).join()
]

/** The `script` of macOS has other options, and no `--version`. */
const hasScript = (): boolean => spawnSync("script", ["--version"]).status === 0

/** Where somebody sits who types this. */
const onTerminal = (typed: string, command: ReadonlyArray<string>, environment = {}) =>
  Effect.scoped(
    Effect.flatMap(
      NodeProcess.start(command, {
        wrapper: ["sh", "-c", 'exec script -qec "$*" /dev/null', "sh"],
        environment,
        input: `${typed}\n`
      }),
      ({ end }) => end
    )
  )

describe("sealog encryption enable", () => {
  it.live(
    "leaves no plaintext on any member, even if the command is killed and run again several times",
    () =>
      Effect.gen(function* () {
        const cluster = yield* ProcessCluster.startWithKek(inPlaintext)
        const { directoryOf, names } = cluster
        const command = commandOf(cluster)
        const client = yield* cluster.clientOf(...names)
        const each = { concurrency: 64, discard: true } as const
        yield* Effect.forEach(numbers, (at) => client.put(`k${at}`, valueOf(at)), each)
        const found = Effect.forEach(names, (name) =>
          Effect.map(
            Effect.promise(() => DiskScan.scan(directoryOf(name), [canary])),
            ([place]) => place!.inLog || place!.inState
          )
        )
        assert.deepStrictEqual(yield* found, [true, true, true])

        for (const flags of [[], ["--json"]]) {
          const refused = yield* Process.sealog(...command, ...flags)
          Process.assertRefused(refused, /nothing was done: .* pass --yes \(ConfirmationMissing\)/)
        }
        assert.strictEqual((yield* client.call("EncryptionStatus")).phase, 0)

        const backup = join(yield* Process.temporaryDirectory, "backup")
        for (const moment of [
          /\[3\/6\]/,
          /\[4\/6\]/,
          /scrubbing its files, which needs at least/
        ]) {
          // The file is made once: before the first step.
          const running = yield* Process.start([...command, "--yes", "--backup", backup])
          yield* running.said(moment)
          const { signal } = yield* Process.stop(running, "SIGKILL")
          assert.strictEqual(signal, "SIGKILL", `it was over before it was killed at ${moment}`)
        }
        assert.isTrue(existsSync(backup))
        const done = yield* Process.sealog(...command, "--yes", "--json", "--backup", backup)
        const answer = Process.json(done) as Answer
        assert.match(
          done.stderr,
          /kept the backup in .*: revision 2000 of cluster \w+, as it was on 2/
        )
        assert.match(done.stderr, /1\. storage envelope: done already, skipped/)
        assert.isTrue(answer.isClean && answer.audit.isClean)
        assert.isTrue(answer.storageEnvelope.wasAlreadyActive)
        assert.isTrue(answer.cutover.wasAlreadyActive)
        assert.isTrue(answer.rewrite.wasAlreadyBegun)
        assert.lengthOf(answer.audit.members, 3)
        assert.deepStrictEqual(yield* found, [false, false, false])

        const again = yield* Process.sealog(...command, "--yes")
        assert.strictEqual(again.code, 0, again.stderr)
        assert.strictEqual(again.stderr.match(/: done already, skipped/g)?.length, 5)
        assert.match(again.stdout, /no plaintext is left on any member\n$/)
        for (const name of names) {
          const reader = yield* cluster.clientOf(name)
          for (const at of numbers) {
            const stored = yield* reader.get(`k${at}`, { stale: true })
            assert.strictEqual(`${stored && Buffer.from(stored.value)}`, valueOf(at))
          }
        }
      })
  )

  it.live(
    "asks for confirmation, and does not advance the encryption phase while a member is down",
    (context) =>
      Effect.gen(function* () {
        if (!hasScript()) return context.skip("the terminal needs the `script` of util-linux")
        const cluster = yield* ProcessCluster.startWithKek(inPlaintext)
        const client = yield* cluster.clientOf(...cluster.names)
        const command = commandOf(cluster)
        const declined = yield* onTerminal("no", command)
        assert.match(
          declined.stdout,
          /cannot be undone.*needs up to \d+ MiB.*Encrypt the cluster\? \[y\/N\]/s
        )
        assert.match(declined.stdout, /nothing was done \(ConfirmationRefused\)/)
        assert.strictEqual(declined.code, 1)
        assert.strictEqual((yield* client.call("EncryptionStatus")).phase, 0)

        const away = yield* cluster.follower
        yield* cluster.end(away, "SIGKILL")
        const early = yield* onTerminal("yes\n", command)
        assert.notMatch(early.stdout, /Encrypt the cluster\?/)
        assert.match(early.stdout, new RegExp(`${away}.*\\(CapabilityCheckFailed\\)`))
        assert.strictEqual((yield* client.call("EncryptionStatus")).phase, 0)

        yield* cluster.restart(away)
        yield* client.call("EnableStorageEnvelope")
        yield* cluster.end(away, "SIGKILL")
        const withoutBackup = yield* onTerminal("yes\n", command)
        assert.match(withoutBackup.stdout, /Path of a new backup file.*\[2\/6\]/s)
        const home = yield* Process.temporaryDirectory
        const refused = yield* onTerminal("yes\n~/backup", command, { HOME: home })
        assert.match(refused.stdout, new RegExp(`warning: the room on ${away} was not checked`))
        assert.match(refused.stdout, /Path of a new backup file.*saved revision .* to /s)
        const verified = ["snapshot", "verify", join(home, "backup"), "--kek-file", cluster.kekFile]
        yield* Process.succeed(...verified, "--allow-unauthenticated")
        assert.match(refused.stdout, new RegExp(`${away}.*\\(CapabilityCheckFailed\\)`))
        assert.strictEqual(refused.code, 1)
        assert.strictEqual((yield* client.call("EncryptionStatus")).phase, 1)
      })
  )

  it.live(
    "saves a backup with --backup even if encryption has already begun, and never overwrites a file",
    () =>
      Effect.gen(function* () {
        const { all, fileOf, kek } = yield* ProcessCluster.setUp(2)
        const [own, other] = [all[0]!, all[1]!]
        const at = ProcessCluster.socketOf(own)
        for (const place of all)
          yield* ProcessCluster.serveAt(place, [...kek, "--begin-in-plaintext"])
        const enable = (name: string) =>
          Process.sealog("encryption", "enable", "--yes", "--json", "--backup", fileOf(name), ...at)
        const phase = Effect.map(
          Process.sealog("status", "--json", ...at),
          (ended) => (Process.json(ended) as { phase: number }).phase
        )
        yield* Process.succeed("snapshot", "save", "--out", fileOf("own"), ...at)
        yield* Process.succeed(
          "snapshot",
          "save",
          "--out",
          fileOf("foreign"),
          ...ProcessCluster.socketOf(other)
        )
        const whole = readFileSync(fileOf("own"))
        writeFileSync(fileOf("cut"), whole.subarray(0, -1))
        writeFileSync(fileOf("empty"), "")
        assert.match((yield* enable("own")).stderr, /choose another path \(SnapshotNotWritten/)
        assert.strictEqual(yield* phase, 0)

        yield* Process.succeed("encryption", "enable-storage-envelope", ...at)
        for (const name of ["cut", "empty", "foreign"]) {
          assert.match(
            (yield* enable(name)).stderr,
            /not a complete backup of this cluster.*SnapshotNotWritten/
          )
        }
        assert.strictEqual(yield* phase, 1)
        assert.containSubset(Process.json(yield* enable("new")), { backup: { out: fileOf("new") } })
        yield* Process.succeed("snapshot", "verify", fileOf("new"), ...kek)

        assert.containSubset(Process.json(yield* enable("own")), { backup: { wasKept: true } })
        const warned = yield* enable("cut")
        assert.notProperty(Process.json(warned), "backup")
        assert.match(warned.stderr, /warning: no backup was saved/)
        assert.deepStrictEqual(readFileSync(fileOf("own")), whole)
        assert.lengthOf(readFileSync(fileOf("cut")), whole.length - 1)
      })
  )

  it.live("warns in its last line of output if the store is over its quota after encryption", () =>
    Effect.gen(function* () {
      const { all, kek } = yield* ProcessCluster.setUp(1)
      const at = ProcessCluster.socketOf(all[0]!)
      const flags = [...kek, "--begin-in-plaintext", "--store-bytes-max", "1"]
      const node = yield* ProcessCluster.serveAt(all[0]!, flags)
      yield* Process.succeed("encryption", "enable-storage-envelope", ...at)
      yield* Process.succeed("encryption", "enable-raft-envelope", ...at)
      const refused = yield* Process.sealog("encryption", "enable", "--yes", ...at)
      assert.notStrictEqual(refused.code, 0)
      assert.match(refused.stderr, /raise --store-bytes-max to \d+/)
      // Only once the rewrite is ordered does the command go on in spite of the quota.
      yield* (yield* PlainClient.connect(node.endpoint)).call("RewriteByCopy")
      const lastLine = /warning: the store is over its quota.*raise --store-bytes-max\n$/
      const done = yield* Process.sealog("encryption", "enable", "--yes", ...at)
      assert.strictEqual(done.code, 0)
      assert.match(done.stdout, lastLine)
      const again = yield* Process.sealog("encryption", "enable", "--json", ...at)
      assert.containSubset(Process.json(again), { isClean: true, overQuota: [{ bytesMax: 1 }] })
      assert.match(again.stderr, lastLine)
    })
  )

  it.live("keeps a damaged single node serving, and names a way out that works", () =>
    Effect.gen(function* () {
      const { all, kek } = yield* ProcessCluster.setUp(2)
      const [place, recovered] = [all[0]!, { ...all[1]!, nodeName: "n1" }]
      const flags = [...kek, "--begin-in-plaintext"]
      const names = Array.from({ length: 200 }, (_, at) => `key-${1_000 + at}`)
      const first = yield* ProcessCluster.serveAt(place, flags)
      const writer = yield* PlainClient.connect(first.endpoint)
      yield* Effect.forEach(names, (name) => writer.put(name, canary), { concurrency: 50 })
      yield* Process.stop(first, "SIGTERM")
      const [file] = globSync(join(place.directory, "state/*/data.mdb"))
      const flipped = readFileSync(file!, "latin1").replaceAll("key-1077", "jey-1077")
      writeFileSync(file!, flipped, "latin1")

      const at = ProcessCluster.socketOf(place)
      for (const value of ["before a restart", "after a restart"]) {
        const node = yield* ProcessCluster.serveAt(place, flags)
        const { code, stderr } = yield* Process.sealog("encryption", "enable", "--yes", ...at)
        assert.match(stderr, /n1.* is damaged.*`sealog recover --skip-damaged`/, value)
        assert.strictEqual(code, 1)
        yield* ProcessCluster.put([place], "new", value)
        assert.strictEqual(yield* ProcessCluster.get(place, "key-1001"), canary)
        assert.strictEqual((yield* Process.sealog("status", "--check", ...at)).code, 1)
        yield* Process.stop(node, "SIGTERM")
      }

      const paths = ["--data-dir", place.directory, "--into", recovered.directory]
      const rescue = yield* Process.sealog("recover", ...paths, "--skip-damaged", ...kek)
      assert.isTrue(existsSync(recovered.directory), rescue.stderr)
      yield* ProcessCluster.serveAt(recovered, flags)
      const atNew = ProcessCluster.socketOf(recovered)
      yield* Process.succeed("encryption", "enable", "--yes", ...atNew)
      assert.strictEqual(
        yield* Process.succeed("kv", "range", "--all", ...atNew),
        names
          .filter((name) => name !== "key-1077")
          .map((name) => `${name}\t${canary}\n`)
          .join("")
          .concat("new\tafter a restart\n")
      )
    })
  )

  it.live("scrubs files again if they were scrubbed while values were still plaintext", () =>
    Effect.gen(function* () {
      const cluster = yield* ProcessCluster.startWithKek(inPlaintext)
      const client = yield* cluster.clientOf(...cluster.names)
      yield* client.put("k", canary)
      yield* cluster.cutOver
      const { members } = yield* client.call("ScrubPlan", { again: false })
      for (const { id } of members)
        yield* client.call("ScrubMember", { memberId: id, again: false })
      const done = yield* Process.sealog(...commandOf(cluster), "--yes", "--json")
      const answer = Process.json(done) as Answer
      assert.deepStrictEqual(
        answer.scrub.members.map(({ wasClean }) => wasClean),
        [false, false, false]
      )
      assert.isTrue(answer.isClean)
    })
  )
})
