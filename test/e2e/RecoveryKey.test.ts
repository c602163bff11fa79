/** SPEC §18: a key on paper opens what is left, and old snapshots follow when the KEK is replaced. */
import { cp, rename, writeFile } from "node:fs/promises"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Process from "../support/ProcessSealog.ts"

it.live(
  "a recovery key, without the KEK, decrypts a copied data directory and a backup, and starts a node restored from that backup",
  () =>
    Effect.gen(function* () {
      const { directory, kekFile } = yield* Process.fresh
      const near = (name: string) => join(directory, "..", name)
      const serve = (from: string, kek: string) =>
        Process.serve({ directory: from, nodeName: "n1", kekFile: kek })
      const node = yield* serve(directory, kekFile)
      const at = ["--endpoint", node.address]
      const client = yield* PlainClient.connect(node.endpoint)
      yield* client.put("k", "kept")
      const sealog = (...given: ReadonlyArray<string>) =>
        Effect.map(Process.sealog(...given), (ended) => {
          assert.strictEqual(ended.code, 0, ended.stderr)
          return ended
        })
      const old = near("old.snap")
      yield* sealog("snapshot", "save", "--out", old, ...at)

      const added = Process.json(
        yield* Process.sealog("encryption", "slot", "add", "safe", "--recovery", ...at, "--json")
      ) as { readonly recoveryKey: string; readonly fingerprint: string }
      const paper = near("paper")
      yield* Effect.promise(() => writeFile(paper, `${added.recoveryKey}\n`, { mode: 0o600 }))
      const mistyped = near("mistyped")
      const wrong = added.recoveryKey.replace(/\d/, (digit) => `${(Number(digit) + 1) % 10}`)
      yield* Effect.promise(() => writeFile(mistyped, wrong, { mode: 0o600 }))

      // The drill, while the cluster goes on.
      const drill = (...given: ReadonlyArray<string>) =>
        Process.sealog("encryption", "recovery", "verify", ...given)
      const saved = near("new.snap")
      yield* sealog("snapshot", "save", "--out", saved, ...at)
      const opened = yield* drill("--file", saved, "--kek-file", paper)
      assert.match(
        opened.stdout,
        /decrypts all 2 data keys .*; the origin of the snapshot is not verified/
      )
      const known = ["--fingerprint", added.fingerprint, "--json"]
      const signed = yield* drill("--file", saved, "--kek-file", paper, ...known)
      assert.deepInclude(Process.json(signed), { dataKeys: 2, authenticated: true })
      const other = ["--kek-file", paper, "--fingerprint", "0".repeat(32)]
      Process.assertRefused(
        yield* drill("--file", saved, ...other),
        /omit it.*SnapshotNotAuthenticated/
      )
      Process.assertRefused(yield* drill("--data-dir", directory, ...other), /FingerprintNeedsFile/)
      Process.assertRefused(
        yield* drill("--file", saved, "--kek-file", mistyped),
        /mistyped.*group 1 of the recovery key/
      )
      Process.assertRefused(yield* drill("--file", old, "--kek-file", paper), /KekMismatch/)

      // The KEK is replaced: what it has opened is made anew, or is lost with it.
      const before = near("kek.before")
      yield* Effect.promise(() => cp(kekFile, before))
      yield* sealog("kek", "generate", "--out", near("kek.next"))
      yield* sealog("encryption", "slot", "add", "next", "--kek-file", near("kek.next"), ...at)
      yield* Effect.promise(() => rename(near("kek.next"), kekFile))
      const rotate = ["rotate-kek", "next", "--kek-file", kekFile, "--json"]
      const rotated = Process.json(yield* sealog("encryption", ...rotate, ...at))
      const renewed = (rotated as { readonly fingerprint: string }).fingerprint
      assert.notStrictEqual(renewed, added.fingerprint)
      const again = near("again.snap")
      const rewrap = ["snapshot", "rewrap", old, "--out", again, "--kek-file", before, ...at]
      assert.include((yield* sealog(...rewrap)).stdout, `--fingerprint ${renewed.slice(0, 32)}`)
      yield* sealog("snapshot", "verify", again, "--kek-file", kekFile)
      const onPaper = ["--kek-file", paper]
      Process.assertRefused(
        yield* Process.sealog("snapshot", "verify", again, ...onPaper),
        /a recovery key cannot verify it. Pass --fingerprint .*--allow-unauthenticated/
      )
      const fingerprint = ["--fingerprint", renewed.slice(0, 32)]
      yield* sealog("snapshot", "verify", again, ...onPaper, ...fingerprint)
      Process.assertRefused(
        yield* Process.sealog("snapshot", "verify", again, "--kek-file", before),
        /KekMismatch/
      )

      yield* Process.stop(node, "SIGTERM")
      const copy = near("copy")
      yield* Effect.promise(() => cp(directory, copy, { recursive: true }))
      const copied = yield* drill("--data-dir", copy, "--kek-file", paper)
      assert.match(copied.stdout, /decrypts all 4 data keys/)
      Process.assertRefused(yield* drill("--data-dir", copy, "--kek-file", before), /KekMismatch/)

      // Everything but the paper is lost.
      const restored = near("restored")
      const restore = ["restore", again, "--data-dir", restored, "--name", "n1"]
      yield* sealog("snapshot", ...restore, ...onPaper, ...fingerprint)
      const found = yield* serve(restored, paper)
      const kept = yield* Effect.flatMap(PlainClient.connect(found.endpoint), ({ get }) => get("k"))
      assert.strictEqual(`${kept && Buffer.from(kept.value)}`, "kept")
    })
)
