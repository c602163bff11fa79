/** SPEC §17: real nodes lose their files or their KEK, and an operator follows the advice. */

import * as Fs from "node:fs"
import { join } from "node:path"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { restartAlarmsIn, until } from "../../scripts/processes/Cluster.ts"
import { inPlaintext } from "../../scripts/processes/NodeProcess.ts"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import * as Mount from "../support/Mount.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { json, sealog, stop, succeed } from "../support/ProcessSealog.ts"

const { get, put, serveAt, socketOf } = ProcessCluster
type Node = ProcessCluster.ClusterNode

const untilCheckPasses = ({ listen }: ProcessCluster.Place) =>
  until(
    "passing check",
    Effect.map(
      sealog("status", "--check", "--endpoint", listen),
      ({ code }) => code === 0 || undefined
    )
  )

const start = Effect.fnUntraced(function* (count: number) {
  const setting = yield* ProcessCluster.setUp(count)
  const { all, kek } = setting
  const flags = [...kek, "--metrics-listen", "127.0.0.1:0"]
  const nodes: ReadonlyArray<Node> =
    count === 1
      ? [yield* serveAt(all[0]!, flags)]
      : (yield* ProcessCluster.founded(all, () => flags)).nodes
  yield* put(all, "before", "1")
  yield* Quiet.wait(nodes)
  yield* untilCheckPasses(all[0]!)
  return { ...setting, nodes, node: nodes[0]!, place: all[0]! }
})

/** Waits for the finding, checks each place that shows it, and returns the output of `status`. */
const finding = Effect.fnUntraced(function* (node: Node, reason: string) {
  yield* node.said(new RegExp(`event=RestartUnsafe reason=${reason}`))
  const { metrics } = JSON.parse(node.readyLine) as { readonly metrics: string }
  const fetchText = (path: string) =>
    Effect.promise(async () => (await fetch(`http://${metrics}/${path}`)).text())
  for (const probe of ["healthz", "readyz"]) expect(yield* fetchText(probe)).toMatch(/^ok/)
  expect(yield* fetchText("metrics")).toMatch(
    new RegExp(`^sealog_restart_unsafe{.*"${reason}".*} 1$`, "m")
  )
  const endpoint = ["--endpoint", node.place.listen]
  expect(json(yield* sealog("status", "--check", "--json", ...endpoint), 1)).toMatchObject({
    error: "RestartUnsafe",
    restartRisks: [{ reason }]
  })
  expect(node.stderr().match(/event=RestartUnsafe/g)).toHaveLength(1)
  return yield* succeed("status", ...endpoint)
})

const newSocketOf = Effect.fnUntraced(function* ({ said }: Node) {
  const line = /event=LocalSocketRebound path=(\S+)\s/
  const path = line.exec(yield* said(line))![1]!
  expect(Fs.statSync(path).mode & 0o777).toBe(0o600)
  return path
})

/** Pauses the node, so that it sees the change as one step. */
function whilePaused(node: Node, change: (directory: string) => void): void {
  node.kill("SIGSTOP")
  change(node.place.directory)
  node.kill("SIGCONT")
}

const wipe = (node: Node) => whilePaused(node, (path) => Fs.rmSync(path, { recursive: true }))

it.live.each([1, 3])(
  "`snapshot save` rescues every acknowledged write after all data directories of a running %d-node cluster are deleted",
  (count) =>
    Effect.gen(function* () {
      const { fileOf, kek, node, nodes, place } = yield* start(count)
      nodes.forEach(wipe)
      const late = yield* sealog("kv", "put", "late", "2", "--endpoint", place.listen)
      const outputs = yield* Effect.forEach(nodes, (each) => finding(each, "files"))
      expect(outputs.at(-1)).toContain("snapshot save")
      expect(outputs.at(-1)).not.toContain("member replace")
      expect(yield* newSocketOf(node)).toBe(join(place.directory, "SOCKET"))
      const socket = socketOf(place)
      expect((yield* sealog("kv", "put", "a", "3", ...socket)).stderr).toMatch(/deleted.*SpaceLow/)
      expect((yield* sealog("compact", ...socket)).stderr).toMatch(/deleted.*ScrubNotDone/)
      const file = fileOf("rescue")
      yield* succeed("snapshot", "save", "--out", file, ...socket)
      yield* succeed("snapshot", "verify", file, ...kek)
      for (const each of nodes) expect((yield* stop(each, "SIGTERM")).code).toBe(0)
      // The old path may hold a key file again.
      const directory = fileOf("restored")
      yield* succeed("snapshot", "restore", file, "--data-dir", directory, "--name", "n1", ...kek)
      yield* serveAt({ ...place, directory }, kek)
      expect(yield* get(place, "before")).toBe("1")
      expect((yield* sealog("kv", "get", "late", "--endpoint", place.listen)).code).toBe(late.code)
    })
)

it.live.each([1, 3])(
  "`encryption slot add` lets %d nodes restart with their data after their KEK file was replaced while they ran",
  (count) =>
    Effect.gen(function* () {
      const { all, fileOf, kek, kekFile, nodes, place } = yield* start(count)
      yield* succeed("kek", "generate", "--out", fileOf("new"))
      Fs.renameSync(fileOf("new"), kekFile)
      for (const node of nodes) expect(yield* finding(node, "kek")).toContain("encryption slot add")
      yield* put(all, "after", "2")
      yield* succeed("encryption", "slot", "add", "rescue", ...kek, ...socketOf(place))
      yield* untilCheckPasses(place)
      yield* Effect.forEach(nodes, (node) => stop(node, "SIGKILL"))
      yield* Effect.forEach(all, (each) => serveAt(each, kek), { concurrency: "unbounded" })
      expect([yield* get(place, "before"), yield* get(place, "after")]).toEqual(["1", "2"])
    })
)

it.live(
  "a leader whose files are deleted transfers its leadership, and the member that replaces it logs no warning about restarting",
  () =>
    Effect.gen(function* () {
      const { all, kek, node, nodes, place } = yield* start(3)
      const other = all[1]!
      yield* succeed("leader", "transfer", "n1", ...socketOf(other))
      wipe(node)
      yield* node.said(/event=HandedOverForSpace/)
      expect(yield* finding(node, "files")).toContain("member replace n1")
      yield* put(all, "after", "2")
      yield* stop(node, "SIGTERM")
      const replace = ["member", "replace", "n1", "--json", ...socketOf(other)]
      const { join: token } = json(yield* sealog(...replace)) as { readonly join: string }
      Fs.rmSync(place.directory, { recursive: true, force: true })
      const joined = yield* serveAt(place, [...kek, "--join", token, "--peer-listen", place.peer])
      expect([yield* get(place, "before"), yield* get(place, "after")]).toEqual(["1", "2"])
      yield* untilCheckPasses(other)
      // A scrub checks the files at once.
      yield* succeed("compact", ...socketOf(other))
      yield* stop(joined, "SIGTERM")
      const rebuilt = yield* serveAt(place, [...kek, "--rebuild-state"])
      yield* get(place, "after")
      yield* succeed("compact", ...socketOf(other))
      const logs = [joined, rebuilt, ...nodes.slice(1)].map(({ stderr }) => stderr())
      expect(logs.flatMap(restartAlarmsIn)).toEqual([])
    })
)

it.live(
  "a node keeps serving while its data directory is moved away and back, and still holds the directory's lock",
  () =>
    Effect.gen(function* () {
      const { all, kek, node, place } = yield* start(1)
      Fs.renameSync(place.directory, `${place.directory}.moved`)
      const socket = yield* newSocketOf(node)
      yield* finding(node, "files")
      yield* succeed("kv", "put", "after", "2", "--endpoint", socket)
      expect(Fs.existsSync(place.directory)).toBe(false)
      Fs.renameSync(`${place.directory}.moved`, place.directory)
      yield* untilCheckPasses(place)
      yield* succeed("status", ...socketOf(place))
      const second = yield* ProcessCluster.startAt({ ...place, listen: "127.0.0.1:0" }, kek)
      expect((yield* second.end).stderr).toContain("DataDirectoryLocked")
      yield* stop(node, "SIGTERM")
      expect(Fs.existsSync(join(socket, ".."))).toBe(false)
      yield* serveAt(place, kek)
      expect(yield* get(all[0]!, "after")).toBe("2")
    })
)

it.live(
  "a node whose data directory was deleted neither replaces nor removes the socket of a new node at that path",
  () =>
    Effect.gen(function* () {
      const { node, place } = yield* start(1)
      node.kill("SIGSTOP")
      Fs.rmSync(place.directory, { recursive: true })
      yield* serveAt({ ...place, nodeName: "other", listen: "127.0.0.1:0" })
      node.kill("SIGCONT")
      const socket = yield* newSocketOf(node)
      expect(yield* succeed("kv", "get", "before", "--endpoint", socket)).toMatch(/^1/)
      yield* stop(node, "SIGTERM")
      expect(yield* succeed("status", ...socketOf(place))).toContain("other (member 1)")
    })
)

it.live(
  "a node keeps accepting writes while a 1 MiB file system is mounted over its data directory",
  (context) =>
    Effect.gen(function* () {
      const { all, node, place } = yield* start(1)
      yield* Effect.gen(function* () {
        const mount = yield* Mount.tmpfsAt(place.directory, { sizeMebibytes: 1 })
        context.skip(typeof mount === "string", `cannot mount: ${mount}`)
        yield* finding(node, "files")
        yield* newSocketOf(node)
        yield* put(all, "after", "2")
        expect(Fs.readdirSync(place.directory)).toEqual([])
      }).pipe(Effect.scoped)
      yield* untilCheckPasses(place)
      yield* stop(node, "SIGTERM")
    })
)

it.live(
  "a resumed encryption is refused at every member while one KEK file is replaced, and completes after the rescue",
  () =>
    Effect.gen(function* () {
      const { all, kek } = yield* ProcessCluster.setUp(3)
      const ownKek = `${kek[1]}.n3`
      Fs.copyFileSync(kek[1]!, ownKek)
      const { nodes } = yield* ProcessCluster.founded(
        all,
        ({ nodeName }) => (nodeName === "n3" ? ["--kek-file", ownKek] : kek),
        inPlaintext
      )
      const first = socketOf(all[0]!)
      yield* put(all, "before", "1")
      yield* succeed("encryption", "enable-storage-envelope", ...first)
      Fs.writeFileSync(ownKek, Buffer.alloc(32, 9))
      yield* nodes[2]!.said(/event=RestartUnsafe/)
      for (const place of all) {
        const { code, stderr } = yield* sealog("encryption", "enable", "--yes", ...socketOf(place))
        expect([code, stderr]).toEqual([1, expect.stringMatching(/n3 would not.*RestartUnsafe/)])
      }
      yield* succeed("encryption", "slot", "add", "rescue", "--kek-file", ownKek, ...first)
      yield* nodes[2]!.said(/event=RestartRiskEnded/)
      yield* succeed("encryption", "enable", "--yes", ...first)
    })
)
