/**
 * SPEC §21: real nodes allow a client with an access file what its role permits, and refuse all other
 * clients.
 */
import { readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import type * as Scope from "effect/Scope"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import * as AccessFile from "../../src/domain/membership/access/AccessFile.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import {
  assertRefused,
  fresh,
  freshInPlaintext,
  json,
  sealog,
  serve,
  temporaryDirectory
} from "../support/ProcessSealog.ts"

const { places, serveAt, startAt } = ProcessCluster

const live = (name: string, body: () => Effect.Effect<void, unknown, Scope.Scope>) =>
  it.live(name, () => Effect.scoped(body()))

/** Runs a command that must succeed. If it fails, the assertion shows its stderr. */
const done = (...line: ReadonlyArray<string>) =>
  Effect.map(sealog(...line), (ended) => {
    assert.strictEqual(ended.code, 0, ended.stderr)
    return ended.stdout.trim()
  })

const socketOf = ({ directory }: { readonly directory: string }) => [
  "--endpoint",
  join(directory, "SOCKET")
]

describe("clients with access files", () => {
  live(
    "are limited to their role and key prefix, and are refused once their access is removed",
    () =>
      Effect.gen(function* () {
        const all = yield* places(3)
        const [one, two, three] = all as unknown as readonly [
          ProcessCluster.Place,
          ProcessCluster.Place,
          ProcessCluster.Place
        ]
        const { kekFile } = yield* fresh
        const { nodes } = yield* ProcessCluster.founded(all, () => ["--kek-file", kekFile])
        const directory = yield* temporaryDirectory
        const [appFile, opsFile] = [join(directory, "app"), join(directory, "ops")]
        const app = ["add", "app", "--role", "write", "--prefix", "orders/", "--out", appFile]
        yield* done("kv", "put", "other", "1", "--endpoint", two.listen)

        yield* Quiet.wait(all)
        yield* done("access", ...app, ...socketOf(one))
        expect(statSync(appFile).mode & 0o777).toBe(0o600)
        const file = AccessFile.parse(readFileSync(appFile))!
        expect(file.endpoints).toHaveLength(3)
        // From now on, every client needs an access file, except the operator at the node's `SOCKET`.
        const stranger = yield* sealog("kv", "get", "other", "--endpoint", two.listen)
        assertRefused(stranger, /--access.*SOCKET/)
        expect(yield* done("kv", "get", "other", ...socketOf(three))).toBe("1")

        const asApp = ["--access", appFile]
        yield* done("kv", "put", "orders/1", "book", ...asApp)
        expect(yield* done("kv", "get", "orders/1", ...asApp)).toBe("book")
        const outside = /app may use only keys that begin with "orders\/" \(AccessDenied\)/
        assertRefused(yield* sealog("kv", "get", "other", ...asApp), outside)
        assertRefused(yield* sealog("kv", "range", ...asApp), outside)
        const member = yield* sealog("member", "remove", "n3", ...asApp)
        assertRefused(member, /access denied for app: this request requires the role admin/)

        yield* done("access", "add", "ops", "--role", "admin", "--out", opsFile, ...socketOf(two))
        const asOps = ["--access", opsFile]
        const clients = json(yield* sealog("access", "list", "--json", ...asOps))
        expect(clients).toMatchObject({
          clients: [{ name: "app", prefix: "orders/" }, { name: "ops" }]
        })

        const clientsOfApp = yield* Effect.forEach(file.endpoints, (endpoint) =>
          PlainClient.connect(endpoint, { credentials: file })
        )
        for (const client of clientsOfApp) yield* client.put("orders/2", "pen")
        yield* done("access", "remove", "app", ...asOps, "--endpoint", two.listen)
        for (const client of clientsOfApp) {
          const refused = yield* Effect.flip(client.put("orders/2", "ink"))
          expect(refused).toMatchObject({ _tag: "AccessDenied", reason: "unknown" })
        }
        expect(yield* done("kv", "get", "orders/2", ...asOps)).toBe("pen")
        const again = yield* sealog("access", "remove", "app", ...asOps)
        expect([again.code, again.stdout]).toEqual([
          1,
          "no client is called app; see sealog access list\n"
        ])

        const log = yield* nodes[1]!.said(/request=AccessRemove caller=ops outcome=done/)
        expect(log).toMatch(/event=RequestDenied request=KvGet caller=/)
        expect(log).not.toContain("orders/")
      })
  )

  live(
    "are served by a node that listens on a public address, while that node refuses plaintext connections",
    () =>
      Effect.gen(function* () {
        const [place] = (yield* places(1)) as [ProcessCluster.Place]
        const { kekFile } = yield* fresh
        const port = place.listen.slice(place.listen.indexOf(":") + 1)
        const everywhere = { ...place, listen: `0.0.0.0:${port}` }
        const keyless = yield* (yield* startAt(everywhere)).end
        assertRefused(keyless, /--kek-file, or listen on a loopback address/)
        const kek = ["--kek-file", kekFile]
        assertRefused(yield* (yield* startAt(everywhere, kek)).end, /--advertise HOST:PORT/)
        yield* serveAt(everywhere, [
          ...kek,
          "--advertise",
          place.listen,
          "--peer-listen",
          place.peer
        ])

        assertRefused(
          yield* sealog("status", "--endpoint", place.listen),
          /no node can be reached at/
        )
        const out = join(yield* temporaryDirectory, "app")
        yield* done("access", "add", "app", "--role", "read", "--out", out, ...socketOf(place))
        const status = json(yield* sealog("status", "--json", "--access", out))
        expect(status).toMatchObject({ members: [{ endpoint: place.listen }] })
      })
  )

  live("cannot be added to a plaintext cluster, and the error names `encryption enable`", () =>
    Effect.gen(function* () {
      const node = yield* serve(yield* freshInPlaintext)
      const out = join(yield* temporaryDirectory, "app")
      const add = ["access", "add", "app", "--role", "read", "--out", out]
      assertRefused(yield* sealog(...add, ...socketOf(node)), /`sealog encryption enable`/)
    })
  )

  live("refuse a cluster whose fingerprint does not match the file", () =>
    Effect.gen(function* () {
      const out = join(yield* temporaryDirectory, "app")
      const [own, other] = (yield* places(2)) as [ProcessCluster.Place, ProcessCluster.Place]
      for (const place of [own, other]) {
        const { kekFile } = yield* fresh
        yield* serveAt(place, ["--kek-file", kekFile])
      }
      yield* done("access", "add", "app", "--role", "read", "--out", out, ...socketOf(own))
      const statusResult = yield* sealog("status", "--access", out, "--endpoint", other.listen)
      assertRefused(statusResult, /does not have the fingerprint in this access file/)
    })
  )

  live(
    "can no longer admit a node with an unused member invitation once their access is removed",
    () =>
      Effect.gen(function* () {
        const [one, two] = (yield* places(2)) as [ProcessCluster.Place, ProcessCluster.Place]
        const { kekFile } = yield* fresh
        const kek = ["--kek-file", kekFile]
        yield* serveAt(one, [...kek, "--peer-listen", one.peer])
        const directory = yield* temporaryDirectory
        for (const name of ["gone", "stays"]) {
          const out = join(directory, name)
          yield* done("access", "add", name, "--role", "admin", "--out", out, ...socketOf(one))
        }
        const invited = yield* sealog(
          "member",
          "invite",
          "--json",
          "--access",
          join(directory, "gone")
        )
        const { join: invitation } = json(invited) as { readonly join: string }
        yield* done("access", "remove", "gone", ...socketOf(one))
        const way = ["--join", invitation, "--peer-listen", two.peer]
        const newcomer = yield* startAt(two, [...kek, ...way])
        yield* newcomer.said(/the cluster does not know the key/)
      })
  )
})
