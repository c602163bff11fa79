/** Three nodes of the first `vault` on the PATH: integrated storage, TLS, KV version 1, no audit device. */
import { execFileSync } from "node:child_process"
import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { request } from "node:https"
import { join } from "node:path"
import { text } from "node:stream/consumers"
import * as Effect from "effect/Effect"
import * as Cluster from "../../scripts/processes/Cluster.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import { startProcess } from "./EtcdCluster.ts"

const ids = [0, 1, 2]
const selfSigning =
  "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.crt -subj /CN=vault -addext subjectAltName=IP:127.0.0.1"
const policy = 'path "kv/*" { capabilities = ["create", "read", "update", "list"] }'

/** The fields of Vault's answers that are used here. */
interface Answer {
  readonly keys: ReadonlyArray<string>
  readonly root_token: string
  readonly auth: { readonly client_token: string }
  readonly data: { readonly config: { readonly servers: ReadonlyArray<{ voter: boolean }> } }
}

/** Returns `undefined` if the node refuses the request, or does not answer. */
const send = (url: string, ca: string, token: string, body?: object) =>
  Effect.callback<Answer | undefined>((resume, signal) => {
    const options = {
      ca,
      signal,
      method: body ? "POST" : "GET",
      headers: { "x-vault-token": token }
    }
    request(url, options, async (response) => {
      const answer = await text(response).catch(() => "")
      resume(Effect.succeed(response.statusCode! < 300 ? JSON.parse(answer || "{}") : undefined))
    })
      .on("error", () => resume(Effect.undefined))
      .end(JSON.stringify(body))
  })

/** `multiplier` scales Vault's Raft timing: 5 is its default, and 1 its shortest. */
export const start = Effect.fnUntraced(function* (multiplier: number) {
  const directory = yield* TemporaryDirectory.make("cluster-bench-vault")
  execFileSync("openssl", selfSigning.split(" "), { cwd: directory, stdio: "pipe" })
  const tls = { tls_cert_file: `${directory}/tls.crt`, tls_key_file: `${directory}/tls.key` }
  const ca = readFileSync(tls.tls_cert_file, "utf8")
  const addresses = (yield* keptPorts(6)).map((port) => `127.0.0.1:${port}`)
  const urlOf = (id: number) => `https://${addresses[id]}`
  const nodes = yield* Effect.forEach(ids, (id) => {
    const path = join(directory, `v${id}`)
    const config = {
      ...{ disable_mlock: true, api_addr: urlOf(id), cluster_addr: urlOf(3 + id) },
      storage: { raft: { path, node_id: `v${id}`, performance_multiplier: String(multiplier) } },
      listener: [{ tcp: { address: addresses[id], cluster_address: addresses[3 + id], ...tls } }]
    }
    mkdirSync(path)
    writeFileSync(`${path}.json`, JSON.stringify(config))
    return startProcess("vault", "server", "-config", `${path}.json`)
  })
  /** Repeats the request until the node accepts it. */
  const ask = (id: number, path: string, token = "", body?: object) =>
    Cluster.until(`answer to ${path}`, send(`${urlOf(id)}/v1/${path}`, ca, token, body))
  const founded = yield* ask(0, "sys/init", "", { secret_shares: 1, secret_threshold: 1 })
  const root = founded.root_token
  const joining = { leader_api_addr: urlOf(0), leader_ca_cert: ca }
  for (const id of ids) {
    if (id > 0) yield* ask(id, "sys/storage/raft/join", "", joining)
    yield* ask(id, "sys/unseal", "", { key: founded.keys[0] })
    yield* ask(0, "sys/health")
  }
  yield* ask(0, "sys/mounts/kv", root, { type: "kv", options: { version: "1" } })
  yield* ask(0, "sys/policies/acl/app", root, { policy })
  // The default policy would double the cost of a call.
  const grant = { policies: ["app"], no_default_policy: true }
  const token = (yield* ask(0, "auth/token/create", root, grant)).auth.client_token
  const lastVoter = Effect.map(ask(0, "sys/storage/raft/configuration", root), ({ data }) =>
    data.config.servers.filter(({ voter }) => voter).at(ids.length - 1)
  )
  yield* Cluster.until("third voter of Vault", lastVoter)
  // Vault's client knows one node, so a survivor is found by asking both.
  const putAtSurvivor = Effect.raceAll([1, 2].map((id) => ask(id, "kv/after", token, { a: "b" })))
  const killLeader = Effect.sync(() => nodes[0]!.kill("SIGKILL"))
  return {
    nodePids: nodes.map(({ pid }) => pid!),
    authorityFile: tls.tls_cert_file,
    leader: { url: urlOf(0), token },
    /** Kills the active node, and ends when a put has succeeded. Works once. */
    failOver: Effect.andThen(Effect.andThen(ask(0, "sys/health"), killLeader), putAtSurvivor)
  }
})
