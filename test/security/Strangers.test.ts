/**
 * SPEC §9: clients without access cost a node little. They cannot keep out clients that have access, and
 * cannot fill its memory.
 */
import { randomBytes } from "node:crypto"
import { readFileSync } from "node:fs"
import { join } from "node:path"
import * as tls from "node:tls"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as NodeKey from "../../src/domain/replication/peer/NodeKey.ts"
import * as NodeTls from "../../src/layers/base/socket/NodeTls.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { fresh, sealog, temporaryDirectory } from "../support/ProcessSealog.ts"
import * as Sockets from "../support/Sockets.ts"

const residentMebibytes = (pid: number) =>
  Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]) / 1024

/** The length of a frame of 8 MiB less one byte, as LEB128. */
const frameHead = Buffer.from([0xff, 0xff, 0xff, 0x03])

describe("unauthenticated callers at the client port", () => {
  it.live(
    "cannot lock out a client with access by opening many connections, or exhaust memory with unfinished requests",
    () =>
      Effect.gen(function* () {
        const [place] = (yield* ProcessCluster.places(1)) as [ProcessCluster.Place]
        const { kekFile } = yield* fresh
        const { host, port } = Endpoint.parse(place.listen)!
        const everywhere = { ...place, listen: `0.0.0.0:${port}` }
        const flags = [
          "--kek-file",
          kekFile,
          "--advertise",
          place.listen,
          "--peer-listen",
          place.peer
        ]
        const node = yield* ProcessCluster.serveAt(everywhere, flags)
        const operator = ["--endpoint", join(place.directory, "SOCKET")]
        const runOk = (...line: ReadonlyArray<string>) =>
          Effect.map(sealog(...line), (result) => assert.strictEqual(result.code, 0, result.stderr))
        const out = join(yield* temporaryDirectory, "app")
        yield* runOk("access", "add", "app", "--role", "write", "--out", out, ...operator)

        const sockets: Array<tls.TLSSocket> = []
        yield* Effect.addFinalizer(() =>
          Effect.sync(() => {
            for (const socket of sockets) socket.destroy()
          })
        )
        const keys = Array.from({ length: 5 }, () =>
          NodeTls.keysOf(NodeKey.ofSeed(randomBytes(32)), ["sealog/1"])
        )
        const dial = (at: number) =>
          Effect.callback<void>((resume) => {
            const socket = tls.connect({ ...keys[at % keys.length], host, port })
            sockets.push(socket)
            const opened = () => resume(Effect.void)
            socket.on("error", opened).once("close", opened).once("secureConnect", opened)
          })
        const before = residentMebibytes(node.pid)
        yield* Effect.forEach(Array(120).keys(), dial, { concurrency: 8 })
        // 120 requests of 8 MiB that never end would take 960 MiB.
        const body = Buffer.alloc(8 * 1024 * 1024 - 4096)
        for (const socket of sockets) {
          socket.write(frameHead)
          socket.write(body)
        }
        yield* Sockets.until(() => sockets.every(({ destroyed }) => destroyed))
        assert.isBelow(residentMebibytes(node.pid) - before, 200)

        yield* Effect.forEach(Array(1_100).keys(), dial, { concurrency: 16 })
        yield* runOk("kv", "put", "k", "v", "--access", out)
        const open = sockets.filter(({ destroyed }) => !destroyed).length
        assert.isAtLeast(open, 1)
        assert.isAtMost(open, 300)
      })
  )
})
