/**
 * SPEC §2, §15: a cluster whose nodes have a KEK is sealed before its first write. None of its files ever
 * holds a plaintext value, and every feature works immediately.
 */
import { spawnSync } from "node:child_process"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import {
  assertRefused,
  fresh,
  json,
  sealog,
  sealogProcess,
  stop
} from "../support/ProcessSealog.ts"

const value = "Quecksilber-7f3a9c"

/** Searches with `grep`, which shares no code with the product. */
const filesWith = (text: string, directory: string): string =>
  spawnSync("grep", ["-rlaF", text, directory], { encoding: "utf8" }).stdout

const done = (...line: ReadonlyArray<string>) =>
  Effect.map(sealog(...line), (ended) => {
    assert.strictEqual(ended.code, 0, `${line.join(" ")}: ${ended.stdout}${ended.stderr}`)
    return ended.stdout
  })

describe("a cluster that is founded with a KEK", () => {
  it.live(
    "on one node writes no value to disk in plaintext, and leaves `encryption enable` nothing to do",
    () =>
      Effect.gen(function* () {
        const [place] = (yield* ProcessCluster.places(1)) as [ProcessCluster.Place]
        const { kekFile } = yield* fresh
        const flags = ["--kek-file", kekFile]
        const node = yield* ProcessCluster.serveAt(place, flags)
        yield* node.said(/its data cannot be read without the KEK/)
        const at = ["--endpoint", place.listen]
        assert.match(
          yield* done("encryption", "audit", ...at),
          /no plaintext is left on any member/
        )
        yield* done("kv", "put", "k", value, ...at)
        for (const phase of ["enable-storage-envelope", "enable-raft-envelope"]) {
          assert.match(yield* done("encryption", phase, ...at), /already enabled/)
        }
        // No step remains that would need a confirmation.
        const enabled = json(yield* sealog("encryption", "enable", "--json", ...at))
        assert.containSubset(enabled, {
          isClean: true,
          audit: { members: [{ nodeKey: { isSealed: true, isSealable: true } }] },
          rewrite: { wasAlreadyBegun: true },
          scrub: { members: [{ wasClean: true }] }
        })
        yield* done("encryption", "audit", ...at)
        yield* stop(node, "SIGTERM")
        assert.strictEqual(filesWith(value, place.directory), "")

        const again = yield* ProcessCluster.serveAt(place, flags)
        assert.strictEqual(yield* done("kv", "get", "k", ...at), `${value}\n`)
        yield* stop(again, "SIGKILL")
        // As a control, check that the search does find a plaintext value.
        const plain = { ...place, directory: `${place.directory}-plain` }
        const other = yield* ProcessCluster.serveAt(plain, [...flags, "--begin-in-plaintext"])
        yield* done("kv", "put", "k", value, ...at)
        yield* stop(other, "SIGTERM")
        assert.notStrictEqual(filesWith(value, plain.directory), "")
      })
  )

  it.live(
    "on three nodes serves leases and locks without an upgrade, and stores no plaintext value, even on a node that joins later",
    () =>
      Effect.gen(function* () {
        const all = yield* ProcessCluster.places(4)
        const founders = all.slice(0, 3)
        const newcomer = all[3]!
        const { kekFile } = yield* fresh
        const kek = ["--kek-file", kekFile]
        const flags = [...kek, ...ProcessCluster.bootstrapFlags(founders)]
        yield* Effect.forEach(founders, (place) => ProcessCluster.serveAt(place, flags), {
          concurrency: "unbounded"
        })
        const at = ["--endpoint", founders[0]!.listen]
        yield* done("kv", "put", "k", value, ...at)
        yield* done("lease", "grant", "5", ...at)
        const locked = yield* sealogProcess("lock", "nightly", ...at, "--", "true")
        assert.strictEqual(locked.code, 0, locked.stderr)
        const finished = json(yield* sealog("upgrade", "finish", "--json", ...at))
        assert.strictEqual(
          (finished as { readonly wasAlreadyActive: boolean }).wasAlreadyActive,
          true
        )

        const joining = yield* ProcessCluster.startAt(newcomer, [
          ...kek,
          ...ProcessCluster.joinFlags(newcomer, founders[0]!)
        ])
        yield* ProcessCluster.addMember(founders[0]!, newcomer)
        yield* joining.firstLine
        assert.strictEqual(yield* ProcessCluster.get(newcomer, "k"), value)
        for (const { directory } of all) assert.strictEqual(filesWith(value, directory), "")
      })
  )

  it.live("does not form while one of its nodes has no KEK or a different KEK", () =>
    Effect.gen(function* () {
      const all = yield* ProcessCluster.places(3)
      const { kekFile } = yield* fresh
      const { kekFile: otherKekFile } = yield* fresh
      const bootstrap = ProcessCluster.bootstrapFlags(all)
      const withKek = (file: string) => ["--kek-file", file, ...bootstrap]
      const first = yield* ProcessCluster.startAt(all[0]!, withKek(kekFile))
      const second = yield* ProcessCluster.startAt(all[1]!, bootstrap)
      const third = yield* ProcessCluster.startAt(all[2]!, withKek(otherKekFile))
      const conflict = /must have the same KEK \(no KEK: n2; KEK differs from n1's: n3\)/
      yield* Effect.all([first.said(conflict), third.said(conflict)])
      assertRefused(
        yield* sealog("kv", "get", "k", "--endpoint", all[0]!.listen),
        /EndpointUnreachable/
      )
      // With the right KEK, the founding continues.
      for (const node of [second, third]) {
        node.kill("SIGKILL")
        yield* node.end
      }
      yield* Effect.forEach(
        all.slice(1),
        (place) => ProcessCluster.serveAt(place, withKek(kekFile)),
        { concurrency: "unbounded" }
      )
      yield* first.firstLine
      yield* done("kv", "put", "k", value, "--endpoint", all[0]!.listen)
      assert.strictEqual(filesWith(value, join(all[0]!.directory, "..")), "")
    })
  )
})
