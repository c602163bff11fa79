/**
 * SPEC §16: a running cluster is saved from any member, and a new one is made of the file by whoever has
 * the KEK.
 */

import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "@effect/vitest"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import { SnapshotSaver } from "../../src/services/replication/SnapshotSaver.ts"
import { KvStore } from "../../src/services/store/KvStore.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import {
  assertRefused,
  fresh,
  json,
  sealog,
  start,
  stop,
  succeed,
  temporaryDirectory
} from "../support/ProcessSealog.ts"
import { servedNode, serving } from "../support/ServedNode.ts"

const { socketOf } = ProcessCluster

describe("a snapshot of an encrypted cluster", () => {
  it.live(
    "is saved while the cluster runs, opens with its KEK, and restores as a new cluster",
    () =>
      Effect.gen(function* () {
        const all = yield* ProcessCluster.places(3)
        const { kekFile } = yield* fresh
        const kek = ["--kek-file", kekFile]
        const { nodes } = yield* ProcessCluster.founded(all, () => kek, inPlaintext)
        const [one, two] = all as [ProcessCluster.Place, ProcessCluster.Place]
        yield* succeed("kv", "put", "canary-before", "of phase 0", ...socketOf(one))
        yield* succeed("encryption", "enable-storage-envelope", ...socketOf(one))
        yield* succeed("encryption", "enable-raft-envelope", ...socketOf(one))
        yield* succeed("kv", "put", "canary-after", "sealed", ...socketOf(one))
        // By a client that may do that and read nothing.
        const [out, access] = ["cluster.snapshot", "backup.access"].map(
          (
            (directory) => (name: string) =>
              join(directory, name)
          )(yield* temporaryDirectory)
        ) as [string, string]
        const add = ["access", "add", "backup", "--role", "backup", "--out", access]
        yield* succeed(...add, ...socketOf(one))
        const asBackup = ["--access", access, "--endpoint", two.listen]
        const read = yield* sealog("kv", "get", "canary-after", ...asBackup)
        assertRefused(read, /access denied for backup: this request requires the role read/)
        const save = yield* sealog("snapshot", "save", "--out", out, "--json", ...asBackup)
        const saved = json(save) as { readonly revision: number }
        expect(saved).toMatchObject({ out, sealed: true })
        const bytes = readFileSync(out)
        expect(bytes.includes("canary")).toBe(false)
        expect(bytes.includes("of phase 0")).toBe(false)
        const again = yield* sealog("snapshot", "save", "--out", out, ...socketOf(two))
        assertRefused(again, /cannot create the snapshot file .*EEXIST/)

        yield* succeed("kv", "put", "canary-after", "too late", ...socketOf(one))
        for (const node of nodes) node.kill("SIGKILL")
        expect(json(yield* sealog("snapshot", "inspect", out, "--json"))).toMatchObject({
          revision: saved.revision
        })
        assertRefused(yield* sealog("snapshot", "verify", out), /pass the KEK/)
        const other = (yield* fresh).kekFile
        assertRefused(yield* sealog("snapshot", "verify", out, "--kek-file", other), /KekMismatch/)
        expect(json(yield* sealog("snapshot", "verify", out, "--json", ...kek))).toMatchObject({
          ...{ keyCount: 2, sealedCount: 1, dekCount: 2 }
        })
        const damaged = `${out}.damaged`
        writeFileSync(damaged, bytes.subarray(0, -1))
        assertRefused(yield* sealog("snapshot", "verify", damaged, ...kek), /truncated/)

        const [place, joining] = (yield* ProcessCluster.places(2)) as [
          ProcessCluster.Place,
          ProcessCluster.Place
        ]
        const at = ["--data-dir", place.directory, "--name", place.nodeName, ...kek]
        assertRefused(yield* sealog("snapshot", "restore", damaged, ...at), /truncated/)
        // The old cluster had a grant, so it was closed to local users.
        expect(yield* succeed("snapshot", "restore", out, ...at)).toContain("refuses every client")
        assertRefused(yield* sealog("snapshot", "restore", out, ...at), /is not empty/)
        yield* ProcessCluster.serveAt(place, [...kek, "--peer-listen", place.peer])
        const get = (key: string) => succeed("kv", "get", key, ...socketOf(place))
        expect(yield* get("canary-before")).toBe("of phase 0\n")
        expect(yield* get("canary-after")).toBe("sealed\n")
        const put = yield* succeed("kv", "put", "canary-new", "1", ...socketOf(place))
        expect(Number(put.replace("revision ", ""))).toBeGreaterThan(saved.revision + 1e9)
        const invited = json(yield* sealog("member", "invite", "--json", ...socketOf(place)))
        const { join: invitation } = invited as { readonly join: string }
        yield* ProcessCluster.serveAt(joining, [
          ...[...kek, "--peer-listen", joining.peer],
          ...["--join", invitation]
        ])
        expect(yield* succeed("kv", "get", "canary-after", ...socketOf(joining))).toBe("sealed\n")
      })
  )
})

it.live.each(["snapshot save", "kv export"])(
  "SIGHUP ends %s, and leaves no partial file",
  (command) =>
    Effect.gen(function* () {
      const { node } = yield* servedNode
      const stalled = node.pipe(
        Context.add(SnapshotSaver, { ...Context.get(node, SnapshotSaver), save: Effect.never }),
        Context.add(KvStore, { ...Context.get(node, KvStore), range: () => Effect.never })
      )
      const { address } = yield* serving(stalled)
      const out = join(yield* temporaryDirectory, "out")
      const running = yield* start([...command.split(" "), "--out", out, "--endpoint", address])
      yield* answered(Effect.sync(() => existsSync(out) || running.ended()))
      expect(yield* stop(running, "SIGHUP")).toMatchObject({ signal: "SIGHUP", stderr: "" })
      expect(existsSync(out)).toBe(false)
    })
)
