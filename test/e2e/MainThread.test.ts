/**
 * SPEC §8: a node never syncs on its main thread, where a slow disk would silence it. strace lists the syncs
 * of real nodes by thread, from their first start, while they run every job that writes a file.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"
import * as StraceProcess from "../support/StraceProcess.ts"
import * as StraceTrace from "../support/StraceTrace.ts"

type Place = ProcessCluster.Place

const environment = { SEALOG_TEST_TIMEOUT_FACTOR: "3" }
const syncCalls = ["fsync", "fdatasync", "msync", "sync_file_range", "sync", "syncfs"]

/** LMDB writes through a descriptor with `O_DSYNC` only after an `fdatasync` of the same thread. */
const isSync = ({ argumentText, name }: StraceTrace.Event): boolean =>
  name !== "openat" || (/O_D?SYNC/.test(argumentText) && !argumentText.includes("data.mdb"))

StraceProcess.itTraced(
  "no node syncs on its main thread: not in a start, a snapshot, the encryption, `compact`, a change of keys, a backup, a purge or a rebuild",
  () =>
    Effect.gen(function* () {
      const { all, fileOf, kekFile } = yield* ProcessCluster.setUp(2)
      const [one, two] = all as [Place, Place]
      const traces: Array<{ readonly output: string; readonly pid: number }> = []
      const start = Effect.fnUntraced(function* (place: Place, ...flags: Array<string>) {
        const output = fileOf(`trace-${traces.length}`)
        const { wrapper } = StraceProcess.launch({ output, calls: [...syncCalls, "openat"] })
        const line = NodeProcess.serveArguments({ ...place, ballastBytes: 4096, flags, kekFile })
        const node = yield* NodeProcess.start(line, { wrapper, environment })
        traces.push({ output, pid: node.pid })
        return node
      })
      const run = (...line: Array<string>) =>
        Process.succeed(...line, ...ProcessCluster.socketOf(one))

      const first = yield* start(one, "--peer-listen", one.peer, "--begin-in-plaintext")
      yield* first.firstLine
      yield* run("kv", "put", "a", "1")
      // The log loses its first entries, so the newcomer needs a snapshot.
      yield* run("compact")
      const second = yield* start(two, ...ProcessCluster.joinFlags(two, one))
      yield* ProcessCluster.addMember(one, two, ["--learner"])
      yield* second.said(/event=SnapshotInstalled/)
      yield* second.firstLine

      yield* run("encryption", "enable", "--yes")
      yield* run("encryption", "rotate-dek", "--purpose", "storage")
      yield* run("snapshot", "save", "--out", fileOf("backup"))
      yield* run("purge", "--grace", "0")
      writeFileSync(kekFile, readFileSync((yield* Process.fresh).kekFile))
      yield* run("encryption", "rotate-kek", "next", "--kek-file", kekFile)

      second.kill("SIGTERM")
      yield* second.end
      const rebuilt = yield* start(two, "--rebuild-state")
      yield* rebuilt.said(/event=StateRebuilt/)
      yield* rebuilt.firstLine
      yield* run("member", "remove", two.nodeName)
      for (const node of [rebuilt, first]) {
        node.kill("SIGTERM")
        yield* node.end
      }

      const syncs = traces.flatMap(({ output, pid }) =>
        StraceTrace.parse(readFileSync(output, "utf8"))
          .filter((event) => event._tag === "Entered" && isSync(event))
          .map((event) => ({
            call: `${event.name}(${event.argumentText})`,
            isMain: event.thread === pid
          }))
      )
      expect(syncs.flatMap(({ call, isMain }) => (isMain ? [call] : []))).toEqual([])
      const names = ["NODE-KEY", "PEER-KEYS", "BALLAST", "log/successor", "state/damaged"]
      const isSynced = (name: string) => syncs.some(({ call }) => call.includes(join("n2", name)))
      expect(names.filter(isSynced), "the jobs have written these files").toEqual(names)
    })
)
