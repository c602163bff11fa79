/**
 * The `ts` blocks of docs/reference describe what the commands print with `--json`.
 *
 * The test runs the commands against a real cluster, and assigns each line of output to its documented type.
 * The compiler then reports missing fields, extra fields, wrong values and types that no sample uses.
 * A healthy cluster omits some optional fields, so the status types are also compared with the API's schemas.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import { serveArguments } from "../../scripts/processes/NodeProcess.ts"
import * as Postgres from "../../scripts/processes/Postgres.ts"
import * as AdminApi from "../../src/domain/server/api/AdminApi.ts"
import { MemberStatus } from "../../src/domain/server/api/MemberApi.ts"
import * as Consumer from "../package/Consumer.ts"
import * as Manual from "../support/Manual.ts"
import * as Process from "../support/ProcessSealog.ts"

const reference = Manual.folder("reference")
/** A block with imports is a program, not the type of an output. */
const types = Array.from(reference.matchAll(/^```ts\n(.*?)^```$/gms), ([, code]) => code!)
  .filter((code) => !code.startsWith("import "))
  .join("\n")

const schemas = {
  NodeStatus: AdminApi.NodeStatus,
  NodeEncryption: AdminApi.EncryptionStatus,
  MemberEncryption: AdminApi.SurveyedNode,
  DataKey: AdminApi.KeyStatus,
  KekStatus: AdminApi.SlotsStatus,
  RewriteStatus: AdminApi.RewriteStatus,
  LastCutover: AdminApi.LastCutover,
  Member: MemberStatus
}

/** Each statement compiles only if the documented type has exactly the fields of the schema. */
const fieldChecks = Object.entries(schemas).map(([type, { fields }]) => {
  const names = Object.keys(fields).map((name) => `${name}: 0`)
  return `export const fieldsOf${type}: Record<keyof ${type}, 0> = { ${names.join(", ")} }`
})

/** Collects the output of commands as statements. `$` in a command line stands for the test's directory. */
const makeSamples = (directory: string) => {
  const statements: Array<string> = []
  const words = (line: string) => line.split(" ").map((word) => word.replace("$", () => directory))
  const add = (type: string, json: string) =>
    statements.push(`export const sample${statements.length}: ${type} = ${json}`)
  /** Runs a command against the node's `SOCKET`, and returns its first result. */
  const ask = (type: string, line: string, code = 0) =>
    run(type, `${line} --endpoint $/a/SOCKET`, code)
  const run = Effect.fnUntraced(function* (type: string, line: string, code = 0) {
    const ended = yield* Process.sealog(...words(line), "--json")
    assert.strictEqual(ended.code, code, `${line}: ${ended.stderr}`)
    const results = ended.stdout.trimEnd().split("\n")
    for (const result of results) add(type, result)
    return JSON.parse(results[0]!)
  })
  /** Takes the first line of a command that runs until it is stopped. */
  const follow = (type: string, line: string) =>
    Effect.map(Process.lines(1, ...words(`${line} --json --endpoint $/a/SOCKET`)), ([result]) =>
      add(type, result!)
    )
  return { add, ask, directory, follow, run, statements }
}
type Samples = ReturnType<typeof makeSamples>

const sampleKeys = Effect.fnUntraced(function* ({ ask, directory, follow }: Samples) {
  yield* ask("KvHistory", "kv history")
  const { leaseId } = yield* ask("Lease", "lease grant 600")
  const { revision } = yield* ask("KvPut", `kv put a 1 --lease ${leaseId}`)
  yield* ask("Lease", `lease keep ${leaseId} --once`)
  yield* ask("LeaseList", "lease list")
  yield* follow("KvWatch", `kv watch --revision ${revision}`)
  const operations = [
    `{"put":{"keyBase64":"/w==","valueBase64":"/w=="}},{"delete":{"key":"b"}}`,
    `{"get":{"key":"a"}},{"get":{"key":"c"}}`
  ]
  writeFileSync(join(directory, "txn"), `{"then":[${operations.join(",")}]}`)
  yield* ask("KvTxn", "kv txn --file $/txn")
  yield* ask("KvGet", "kv get a")
  yield* ask("KvGet", "kv get b", 1)
  yield* ask("KvGetToFile", "kv get a --out $/value")
  yield* ask("KvRange", "kv range --all --limit 1")
  yield* ask("KvRange", "kv range --keys-only")
  yield* ask("KvCount", "kv range --count")
  yield* ask("Check", "check")
  yield* ask("KvExport", "kv export --out $/export")
  const deletion = yield* ask("KvDelete", "kv delete a")
  yield* follow("KvWatch", `kv watch --revision ${deletion.revision}`)
  yield* ask("KvDeleteDryRun", "kv delete --all --dry-run")
  yield* ask("KvDeleteRange", "kv delete --all")
  yield* ask("KvImport", "kv import $/export")
  yield* ask("LeaseRevoke", `lease revoke ${leaseId}`)
  yield* follow("HttpReady", "http --listen 127.0.0.1:0")
  yield* follow("UiReady", "ui")
})

const sampleEncryption = Effect.fnUntraced(function* ({ ask, run }: Samples) {
  yield* ask("Audit", "encryption audit", 1)
  yield* ask("EncryptionStatus", "encryption status")
  yield* ask("EncryptionEnable", "encryption enable --yes --backup $/plaintext")
  yield* ask("EnableStorageEnvelope", "encryption enable-storage-envelope")
  yield* ask("DryRun", "encryption enable-raft-envelope --dry-run")
  yield* ask("EnableRaftEnvelope", "encryption enable-raft-envelope")
  const { replacedKeyId } = yield* ask("RotateDek", "encryption rotate-dek --purpose raft")
  yield* ask("Rewrite", "encryption rewrite")
  yield* ask("Scrub", "encryption scrub --again")
  yield* ask("RetireDek", `encryption retire-dek ${replacedKeyId}`)
  yield* ask("Rotate", "encryption rotate --yes")
  yield* run("KekGenerate", "kek generate --out $/other-kek")
  yield* ask("SlotAdd", "encryption slot add other --kek-file $/other-kek")
  yield* ask("SlotAddRecovery", "encryption slot add paper --recovery")
  yield* ask("SlotList", "encryption slot list")
  yield* ask("SlotRemove", "encryption slot remove other")
  yield* ask("RotateKek", "encryption rotate-kek kek --kek-file $/kek")
  yield* ask("EncryptionStatus", "encryption status")
  yield* ask("Failure", "encryption disable", 1)
})

const sampleAccess = Effect.fnUntraced(function* ({ ask, run }: Samples) {
  yield* ask("AccessAdd", "access add shop --role write --prefix shop/ --out $/access")
  yield* ask("AccessChange", "access change shop --role write --prefix shop/ --read-prefix all/")
  yield* run("AccessPem", "access pem $/access --out $/pem")
  yield* ask("AccessRenewKey", "access renew-key")
  yield* ask("AccessList", "access list")
  yield* ask("AccessRemove", "access remove shop")
  yield* ask("AccessOpen", "access open")
})

/** Adds a second node as a learner, and removes it again. `peers` has the peer addresses of both nodes. */
const sampleMembers = Effect.fnUntraced(function* (
  { ask, directory }: Samples,
  peers: { readonly a: string; readonly b: string }
) {
  yield* ask("MemberReplace", "member replace b")
  yield* ask("MemberInvite", "member invite")
  const joining = yield* Process.start(
    serveArguments({
      directory: join(directory, "b"),
      nodeName: "b",
      kekFile: join(directory, "kek"),
      flags: ["--join", peers.a, "--peer-listen", peers.b]
    })
  )
  yield* joining.said(/member add/)
  yield* ask("Status", "status")
  yield* ask("MemberChanged", `member add b=${peers.b} --learner`)
  yield* joining.firstLine
  yield* ask("MemberList", "member list")
  yield* ask("Status", "status --check")
  yield* ask("Compact", "compact")
  yield* ask("MemberId", "leader transfer a")
  yield* ask("MemberRemoveCompromised", "member remove b --compromised")
  yield* ask("UpgradeFinish", "upgrade finish")
}, Effect.scoped)

const sampleSnapshots = Effect.fnUntraced(function* ({ ask, run }: Samples) {
  const file = "$/snapshot --kek-file $/kek"
  yield* ask("SnapshotSave", "snapshot save --out $/snapshot")
  yield* run("SnapshotInspect", "snapshot inspect $/snapshot")
  yield* run("SnapshotVerify", `snapshot verify ${file}`)
  yield* run("KvRange", `snapshot read ${file}`)
  yield* ask("KvDelete", "kv delete a")
  yield* ask("KvRestore", `kv restore ${file} --all`)
  yield* run("SnapshotRestore", `snapshot restore ${file} --data-dir $/restored --name c`)
  yield* ask("SnapshotRewrap", `snapshot rewrap ${file} --out $/rewrapped`)
  yield* run("RecoveryVerify", `encryption recovery verify --file ${file}`)
  yield* ask("Report", "report --out $/report")
})

const sampleStoppedNode = Effect.fnUntraced(function* ({ run }: Samples) {
  yield* run("LogDump", "log dump --data-dir $/a --raw")
  yield* run("SidecarDump", "sidecar dump --data-dir $/a")
  yield* run("RecoveryVerify", "encryption recovery verify --data-dir $/a --kek-file $/kek")
  yield* run("Recover", "recover --data-dir $/a --into $/recovered --kek-file $/kek")
  yield* run("SecretGenerate", "secret generate --out $/secret")
})

const sampleMove = Effect.fnUntraced(function* ({ run, statements }: Samples) {
  if (Postgres.missing !== undefined) {
    process.stderr.write(`the type LogMove is not checked: ${Postgres.missing}\n`)
    return void statements.push("export type Unchecked = LogMove")
  }
  const url = yield* Postgres.start({ hasStandby: false })
  yield* run("LogMove", `log move --data-dir $/restored --kek-file $/kek --database ${url}`)
}, Effect.scoped)

const compile = (directory: string, statements: ReadonlyArray<string>) => {
  const compilerOptions = {
    ...Consumer.strict,
    noUnusedLocals: true,
    skipLibCheck: true,
    types: []
  }
  const project = { compilerOptions: { ...compilerOptions, lib: ["es5"] }, files: ["samples.ts"] }
  writeFileSync(join(directory, "samples.ts"), [types, ...statements].join("\n"))
  writeFileSync(join(directory, "tsconfig.json"), JSON.stringify(project))
  return Effect.promise(() => Consumer.tsc(directory, "tsconfig.json"))
}

it.live("the output of --json has the types that the reference gives", () =>
  Effect.gen(function* () {
    const directory = yield* Process.temporaryDirectory
    const samples = makeSamples(directory)
    const [portOfA, portOfB] = yield* keptPorts(2)
    const peers = { a: `127.0.0.1:${portOfA}`, b: `127.0.0.1:${portOfB}` }
    yield* samples.run("KekGenerate", "kek generate --out $/kek")
    const node = yield* Process.serve({
      directory: join(directory, "a"),
      nodeName: "a",
      kekFile: join(directory, "kek"),
      flags: ["--begin-in-plaintext", "--peer-listen", peers.a, "--metrics-listen", "127.0.0.1:0"]
    })
    samples.add("Ready", node.readyLine)
    yield* sampleKeys(samples)
    yield* sampleEncryption(samples)
    yield* sampleAccess(samples)
    yield* sampleMembers(samples, peers)
    yield* sampleSnapshots(samples)
    yield* Process.stop(node, "SIGTERM")
    yield* sampleStoppedNode(samples)
    yield* sampleMove(samples)

    const { code, stderr, stdout } = yield* compile(directory, [
      ...fieldChecks,
      ...samples.statements
    ])
    assert.strictEqual(code, 0, stdout + stderr)
  })
)
