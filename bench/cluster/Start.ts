/**
 * Times short commands from their start to their exit, beside `etcdctl` and `vault` if they are installed.
 * Each asks a cluster of three nodes. Sealog and Vault use TLS, and etcd does not.
 */
import { cpSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import * as Bundle from "../../scripts/build/Bundle.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as EtcdCluster from "./EtcdCluster.ts"
import type { Options, Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"
import * as Shell from "./Shell.ts"
import * as Turns from "./Turns.ts"
import * as VaultCluster from "./VaultCluster.ts"

const root = join(import.meta.dirname, "../..")
const calls = ["kv put", "kv get", "run"] as const

type Side = { readonly name: string } & Partial<Record<(typeof calls)[number], Shell.Step>>

/** Lays out this checkout's command as the package does, and returns the path of its `main.js`. */
const install = Effect.gen(function* () {
  const folder = yield* TemporaryDirectory.make("start-bench")
  const programs = { main: join(root, "src/main.ts") }
  yield* Effect.promise(() => Bundle.write({ programs, directory: join(folder, "dist/command") }))
  cpSync(join(root, "package.json"), join(folder, "package.json"))
  cpSync(join(root, "scripts/build/main.js"), join(folder, "dist/main.js"))
  return join(folder, "dist/main.js")
})

const startSealog = Effect.fnUntraced(function* (beside: ReadonlyArray<string>) {
  const { addWriter } = yield* SealogCluster.start("members over TLS")
  const SEALOG_ACCESS = yield* addWriter("app")
  const sideOf = (name: string, program: string, variables = {}): Side => {
    const shell = Shell.make({ variables: { SEALOG_ACCESS, ...variables } })
    const sealog = (line: string) => shell(`exec "${process.execPath}" "${program}" ${line}`)
    return {
      name,
      "kv put": sealog("kv put app/A b"),
      "kv get": sealog("kv get app/A"),
      run: sealog("run --prefix app/ -- true")
    }
  }
  const program = yield* install
  return [
    sideOf("sealog", program),
    sideOf("sealog without its compile cache", program, { NODE_DISABLE_COMPILE_CACHE: "1" }),
    ...beside.map((other) => sideOf(other, other))
  ]
})

const startEtcd = Effect.map(EtcdCluster.startNodes(0), ({ urls }): Side => {
  const shell = Shell.make({ variables: { ETCDCTL_ENDPOINTS: urls.join() } })
  return { name: "etcdctl", "kv put": shell("etcdctl put a b"), "kv get": shell("etcdctl get a") }
})

const startVault = Effect.map(VaultCluster.start(5), ({ authorityFile, leader }): Side => {
  const shell = Shell.make({
    variables: { VAULT_ADDR: leader.url, VAULT_TOKEN: leader.token, VAULT_CACERT: authorityFile }
  })
  return {
    name: "vault",
    "kv put": shell("vault kv put kv/a b=c"),
    "kv get": shell("vault kv get kv/a")
  }
})

export const run = Effect.fnUntraced(function* ({ beside, rounds }: Options, say: Tell) {
  const sides = yield* startSealog(beside)
  for (const [name, start] of Object.entries({ etcdctl: startEtcd, vault: startVault })) {
    if (Shell.has(name)) sides.push(yield* start)
    else yield* say(`there is no ${name} on the PATH, so nothing is compared with it`)
  }
  const rows = []
  for (const call of calls) {
    const turns = sides.flatMap(({ name, [call]: step }) =>
      step === undefined ? [] : [{ name, round: Shell.millisOf(step) }]
    )
    // The first start fills the caches.
    yield* Turns.take(turns, 1)
    yield* say(call)
    for (const turn of yield* Turns.take(turns, rounds)) {
      const millis = Shell.medianOf(turn.rounds)
      rows.push({ call, name: turn.name, millis })
      yield* say(`  ${turn.name}: ${millis} ms`)
    }
  }
  return { rows, errors: 0, firstFailure: undefined }
})
