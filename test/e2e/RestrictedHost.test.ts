/** Commands on a host with a read-only volume, a limited address space, or no `/proc`. */
import { spawnSync } from "node:child_process"
import { existsSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Mount from "../support/Mount.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

it.live(
  "`encryption recovery verify` can check a KEK against a data directory on a read-only volume",
  (context) =>
    Effect.gen(function* () {
      const volume = yield* Mount.tmpfs({ sizeMebibytes: 512 })
      if (typeof volume === "string") return context.skip(`cannot mount a volume: ${volume}`)
      const [place] = yield* ProcessCluster.places(1)
      const [own, other] = [yield* Process.fresh, yield* Process.fresh]
      const node = yield* ProcessCluster.serveAt({ ...place!, directory: volume.path }, [
        "--kek-file",
        own.kekFile
      ])
      yield* Process.stop(node, "SIGTERM")
      expect(yield* volume.remount("ro")).toBeUndefined()
      const drill = ["encryption", "recovery", "verify", "--data-dir", volume.path, "--kek-file"]
      expect(yield* Process.succeed(...drill, own.kekFile)).toContain("all 2 data keys")
      Process.assertRefused(yield* Process.sealog(...drill, other.kekFile), /KekMismatch/)
    })
)

it.live("a node refuses to start under a low `ulimit -v`, and names that limit", (context) =>
  Effect.gen(function* () {
    if (process.platform !== "linux") return context.skip("only Linux enforces `ulimit -v`")
    const [place] = yield* ProcessCluster.places(1)
    const wrapper = ["sh", "-c", 'ulimit -v 33554432 && exec "$@"', "sh"]
    const node = yield* ProcessCluster.startAt(place!, [], { wrapper })
    Process.assertRefused(yield* node.end, /64 GiB of address space.*ulimit -v/)
  })
)

it.live(
  "a node on a host without /proc answers on its Unix socket even if the path is long, and serves metrics",
  (context) =>
    Effect.gen(function* () {
      const hiding = ["-m", "sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "sh"]
      if (spawnSync("unshare", [...hiding, "true"]).status !== 0)
        return context.skip("hiding /proc needs root and `unshare`")
      const directory = join(yield* Process.temporaryDirectory, "d".repeat(120))
      const node = yield* Process.serve({
        directory,
        nodeName: "a",
        flags: ["--metrics-listen", "127.0.0.1:0"],
        launch: { wrapper: ["unshare", ...hiding] }
      })
      yield* Process.succeed("status", "--endpoint", join(directory, "SOCKET"))
      const url = `http://${JSON.parse(node.readyLine).metrics}/metrics`
      const metrics = yield* Effect.promise(async () => (await fetch(url)).text())
      expect(metrics).toMatch(/^nodejs_heap_size_used_bytes\S* [1-9]/m)
      yield* Process.stop(node, "SIGTERM")
      expect(["SOCKET", "log"].map((name) => existsSync(join(directory, name)))).toEqual([
        false,
        true
      ])
    })
)
