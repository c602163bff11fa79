/** How commands reach a node, and which cluster they choose if an access file and a SOCKET disagree. */
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Target from "../../../src/domain/server/api/Target.ts"
import { DefaultTarget } from "../../../src/layers/command/Client.ts"
import * as CommandInProcess from "../../support/CommandInProcess.ts"
import * as Process from "../../support/ProcessSealog.ts"
import { servedNode, servedNodeAt } from "../../support/ServedNode.ts"

describe("a `sealog` command", () => {
  it.effect("connects to 127.0.0.1:7070 by default", () =>
    Effect.gen(function* () {
      assert.deepStrictEqual(yield* DefaultTarget, { host: "127.0.0.1", port: 7070 })
    })
  )

  it("accepts an http:// URL as its endpoint, but no other kind of URL", () => {
    for (const text of ["http://db.example:1", "HTTP://db.example:1/", "db.example:1"]) {
      assert.deepStrictEqual(Target.ofInput(text), { host: "db.example", port: 1 })
    }
    assert.deepStrictEqual(Target.ofInput("http://[::1]:1"), { host: "::1", port: 1 })
    assert.deepStrictEqual(Target.ofInput("http/SOCKET"), { path: "http/SOCKET" })
    for (const text of ["https://a:1", "http://a", "http://a:1/v1", "http://me@a:1", "unix:///a"]) {
      assert.isUndefined(Target.ofInput(text), text)
    }
  })

  it.live(
    "uses the default endpoint only if no other is given, and suggests `--endpoint` if the default fails",
    () =>
      Effect.gen(function* () {
        const directory = yield* Process.temporaryDirectory
        const { address, endpoint } = yield* servedNode
        const missing = { defaultTarget: { path: join(directory, "SOCKET") } }
        const byDefault = (...line: ReadonlyArray<string>) =>
          CommandInProcess.run(line, { defaultTarget: endpoint })
        const get = ["kv", "get", "k"]
        assert.strictEqual((yield* byDefault("kv", "put", "k", "v")).stdout, "revision 1\n")
        const byUrl = yield* CommandInProcess.run(
          [...get, "--endpoint", `http://${address}`],
          missing
        )
        assert.strictEqual(byUrl.stdout, "v\n")
        Process.assertRefused(
          yield* CommandInProcess.run(get, missing),
          /default address.*--endpoint.*SEALOG_ENDPOINT.*EndpointUnreachable/
        )

        Process.assertRefused(yield* byDefault(...get, "--endpoint", ""), /Expected HOST:PORT/)
        const unset = { defaultTarget: endpoint, environment: { SEALOG_ENDPOINT: "" } }
        assert.strictEqual((yield* CommandInProcess.run(get, unset)).stdout, "v\n")

        const out = join(directory, "app.access")
        yield* byDefault("encryption", "enable-storage-envelope")
        yield* byDefault("access", "add", "app", "--role", "read", "--out", out)
        Process.assertRefused(
          yield* byDefault(...get),
          /--endpoint DIRECTORY\/SOCKET.*AccessDenied/
        )
        const byFile = yield* CommandInProcess.run([...get, "--access", out], missing)
        assert.strictEqual(byFile.stdout, "v\n")
      })
  )

  it.live("that is mistyped as `sealog get` fails, and suggests `sealog kv get`", () =>
    Effect.map(Process.sealog("get", "a"), (ended) =>
      Process.assertRefused(ended, /did you mean `sealog kv get`\?/)
    )
  )
})

describe("a command with an access file", () => {
  it.live(
    "and a node's SOCKET obeys the one that was typed, and refuses if both or neither were",
    () =>
      Effect.gen(function* () {
        const directory = yield* Process.temporaryDirectory
        const socket = join(directory, "SOCKET")
        const { address } = yield* servedNodeAt({ socketPath: socket })
        const reader = join(directory, "reader.access")
        const atSocket = ["--endpoint", socket]
        const enabled = yield* Process.sealog("encryption", "enable-storage-envelope", ...atSocket)
        assert.strictEqual(enabled.code, 0, enabled.stderr)
        const line = ["access", "add", "reader", "--role", "read", "--out", reader]
        const added = yield* Process.sealog(...line, "--endpoint", address)
        assert.deepStrictEqual([added.code, added.stderr], [0, ""])

        const put = ["kv", "put", "k", "v", "--json"]
        const environment = { SEALOG_ACCESS: reader, SEALOG_ENDPOINT: socket }
        const run = (...flags: ReadonlyArray<string>) =>
          CommandInProcess.run([...put, ...flags], { environment })
        for (const flags of [["--access", reader], [`--access=${reader}`]])
          Process.assertRefused(yield* run(...flags), /denied for reader: .* the role write/)
        Process.assertRefused(yield* run(), /unset SEALOG_ACCESS or SEALOG_ENDPOINT/)
        for (const endpoint of [socket, `${address},${socket}`]) {
          const both = yield* run("--access", reader, "--endpoint", endpoint)
          Process.assertRefused(both, /omit --access.*SocketAndAccess/)
        }
        const bySocket = yield* run(...atSocket)
        assert.deepStrictEqual([bySocket.stderr, Process.json(bySocket)], ["", { revision: 1 }])
      })
  )

  it.live(
    "prints one error if no node has the file's fingerprint, which says that the cluster key was renewed or the cluster is another",
    () =>
      Effect.gen(function* () {
        const out = join(yield* Process.temporaryDirectory, "app.access")
        const [own, other] = [yield* servedNode, yield* servedNodeAt({ seed: 2 })]
        for (const { address } of [own, other]) {
          const line = ["encryption", "enable-storage-envelope", "--endpoint", address]
          assert.strictEqual((yield* Process.sealog(...line)).code, 0)
        }
        const add = ["access", "add", "app", "--role", "read", "--out", out]
        yield* Process.sealog(...add, "--endpoint", own.address)
        const addresses = [other.address, other.address.replace("127.0.0.1", "localhost")]
        const line = ["status", "--access", out, "--endpoint", addresses.join(",")]
        const refused = yield* Process.sealog(...line)
        assert.deepStrictEqual(
          [refused.code, refused.stderr],
          [
            1,
            `sealog: the cluster at ${addresses.join(", ")} does not have the fingerprint in this access file. If the cluster key was renewed, copy the new fingerprint from \`sealog access list\` into the file. If the key was not renewed, the file belongs to another cluster (EndpointUnreachable)\n`
          ]
        )
      })
  )

  it.live("refuses `kv export` and prints no data if the file is limited to a key prefix", () =>
    Effect.gen(function* () {
      const { address } = yield* servedNode
      const out = join(yield* Process.temporaryDirectory, "app.access")
      const at = ["--endpoint", address]
      yield* Process.sealog("encryption", "enable-storage-envelope", ...at)
      const add = ["access", "add", "app", "--role", "read", "--prefix", "a/", "--out", out]
      assert.strictEqual((yield* Process.sealog(...add, ...at)).code, 0)
      const refused = yield* Process.sealog("kv", "export", "--access", out)
      Process.assertRefused(refused, /app may use only keys that begin with "a\/"/)
      assert.strictEqual(refused.stdout, "")
    })
  )
})
