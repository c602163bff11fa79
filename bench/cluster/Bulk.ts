/**
 * Times the commands whose work grows with the store, at one size and at ten times that, beside etcd's
 * counterparts if `etcdctl` is installed. Each round has a new cluster. A command's time includes its start.
 */
import { appendFileSync } from "node:fs"
import { dirname, join } from "node:path"
import * as Arrays from "effect/Array"
import * as Effect from "effect/Effect"
import * as BuiltCommand from "../../scripts/build/BuiltCommand.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import { valueBytes } from "./Callers.ts"
import * as EtcdCluster from "./EtcdCluster.ts"
import { CallsFailed, type Options, type Tell } from "./Scenario.ts"
import * as SealogCluster from "./SealogCluster.ts"
import * as Shell from "./Shell.ts"
import * as Turns from "./Turns.ts"

const calls = [
  "kv import",
  "kv export",
  "HTTP list",
  "snapshot save",
  "snapshot verify",
  "snapshot restore",
  "check",
  "purge",
  "range delete"
] as const

type Steps = Partial<Record<(typeof calls)[number], Shell.Step>>

const value = "v".repeat(valueBytes)
const base64Of = (text: string): string => Buffer.from(text).toString("base64")

/** Returns the keys in batches of 128, which is the most that a transaction of etcd holds. */
const batchesOf = (keyCount: number) =>
  Arrays.chunksOf(
    Array.from({ length: keyCount }, (_, at) => `k/${String(at).padStart(9, "0")}`),
    128
  )

const fetchJson = <Answer>(url: string, request: RequestInit) =>
  Effect.tryPromise({
    try: async () => {
      const response = await fetch(url, request)
      if (!response.ok) throw new Error(await response.text())
      return (await response.json()) as Answer
    },
    catch: (cause) => new CallsFailed({ errors: 1, firstFailure: `${url}: ${cause}` })
  })

/** `page` reads 1,000 keys, and returns where the next page begins. */
const list = Effect.fnUntraced(function* (
  page: (from: string) => Effect.Effect<string | undefined, CallsFailed>
) {
  for (let from: string | undefined = ""; from !== undefined; ) from = yield* page(from)
})

const startSealog = Effect.fnUntraced(function* (program: string | undefined, keyCount: number) {
  const cluster = yield* SealogCluster.start("members over TLS", program)
  const cwd = dirname(cluster.directoryOf(cluster.leaderName))
  const variables = { SEALOG_ENDPOINT: Endpoint.format(cluster.endpointOf(cluster.leaderName)) }
  const shell = Shell.make({ cwd, variables })
  const sealog = (line: string) =>
    shell(`exec "${process.execPath}" "${program ?? BuiltCommand.path}" ${line}`)
  for (const keys of batchesOf(keyCount))
    appendFileSync(
      join(cwd, "in"),
      keys.map((key) => `${JSON.stringify({ key, value })}\n`).join("")
    )
  const gateway = yield* NodeProcess.start(["http", "--listen", "127.0.0.1:0", "--json"], {
    program,
    environment: variables
  })
  const { token, url } = JSON.parse((yield* gateway.lines(1))[0]!)
  const page = (from: string) =>
    fetchJson<{ readonly continuation?: string }>(
      `${url}/v1/keys?prefix=k/&limit=1000&continuation=${encodeURIComponent(from)}`,
      { headers: { authorization: `Bearer ${token}` } }
    ).pipe(Effect.map(({ continuation }) => continuation))
  return {
    "kv import": sealog("kv import in --format jsonl"),
    "kv export": sealog("kv export --out out"),
    "HTTP list": list(page),
    "snapshot save": sealog("snapshot save --out saved"),
    "snapshot verify": sealog("snapshot verify saved --kek-file kek"),
    "snapshot restore": sealog("snapshot restore saved --kek-file kek --data-dir new --name new"),
    check: sealog("check"),
    purge: sealog("purge --grace 0"),
    "range delete": sealog("kv delete --prefix k/")
  } satisfies Steps
})

/** etcd has no import, so its keys are put beforehand. */
const startEtcd = Effect.fnUntraced(function* (keyCount: number) {
  const [url] = (yield* EtcdCluster.startNodes(0)).urls
  const cwd = yield* TemporaryDirectory.make("bulk-bench")
  const shell = Shell.make({
    cwd,
    variables: { ETCDCTL_ENDPOINTS: url!, ETCDCTL_COMMAND_TIMEOUT: "10m" }
  })
  const post = <Answer>(path: string, body: object) =>
    fetchJson<Answer>(`${url}/v3/kv/${path}`, { method: "POST", body: JSON.stringify(body) })
  const putOf = (key: string) => ({ requestPut: { key: base64Of(key), value: base64Of(value) } })
  const batches = batchesOf(keyCount)
  yield* Effect.forEach(batches, (keys) => post("txn", { success: keys.map(putOf) }), {
    concurrency: 4
  })
  const page = (from: string) =>
    post<{ readonly more?: boolean; readonly kvs: ReadonlyArray<{ readonly key: string }> }>(
      "range",
      { key: base64Of(from || "k/"), range_end: base64Of("k0"), limit: 1_000 }
    ).pipe(Effect.map(({ kvs, more }) => (more ? `${atob(kvs.at(-1)!.key)}\0` : undefined)))
  // Newer releases of etcd handle snapshot files in a program of its own.
  const files = Shell.has("etcdutl") ? "etcdutl" : "etcdctl"
  return {
    "kv export": shell("etcdctl get --prefix k/ -w json > out"),
    "HTTP list": list(page),
    "snapshot save": shell("etcdctl snapshot save saved"),
    "snapshot verify": shell(`${files} snapshot status saved`),
    "snapshot restore": shell(`${files} snapshot restore saved --data-dir new`),
    check: shell("etcdctl endpoint hashkv --cluster"),
    purge: shell(`etcdctl compaction --physical ${batches.length} && etcdctl defrag --cluster`),
    "range delete": shell("etcdctl del --prefix k/")
  } satisfies Steps
})

const roundOf = <E, R>(start: Effect.Effect<Steps, E, R>) =>
  Effect.flatMap(start, (steps) =>
    Effect.forEach(calls, (call) => (steps[call] ? Shell.millisOf(steps[call]) : Effect.undefined))
  ).pipe(Effect.scoped)

export const run = Effect.fnUntraced(function* (
  { beside, keys, rounds }: Options & { readonly keys: number },
  say: Tell
) {
  const hasEtcd = Shell.has("etcdctl")
  if (!hasEtcd) yield* say("there is no etcdctl on the PATH, so nothing is compared with it")
  const rows = []
  for (const keyCount of [keys, 10 * keys]) {
    const turns: ReadonlyArray<Turns.Turn<ReadonlyArray<number | undefined>, Error>> = [
      ...(hasEtcd ? [{ name: "etcd", round: roundOf(startEtcd(keyCount)) }] : []),
      { name: "sealog", round: roundOf(startSealog(undefined, keyCount)) },
      ...beside.map((name) => ({ name, round: roundOf(startSealog(name, keyCount)) }))
    ]
    const sides = yield* Turns.take(turns, rounds)
    yield* say(`${keyCount} keys of ${valueBytes} bytes`)
    for (const [at, call] of calls.entries()) {
      const cells = sides.flatMap(({ name, rounds }) => {
        const times = rounds.flatMap((round) => round[at] ?? [])
        return times.length === 0 ? [] : [{ call, keyCount, name, millis: Shell.medianOf(times) }]
      })
      rows.push(...cells)
      yield* say(`  ${call}: ${cells.map(({ millis, name }) => `${name} ${millis} ms`).join(", ")}`)
    }
  }
  return { rows, errors: 0, firstFailure: undefined }
})
