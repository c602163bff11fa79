/** Runs three supervised nodes on this machine, and prints their output. */
import { existsSync } from "node:fs"
import { mkdir, rm } from "node:fs/promises"
import { dirname, join, relative } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Layer from "effect/Layer"
import * as Idempotent from "../../src/layers/client/Idempotent.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as DataDirectoryLock from "../../src/layers/storage/DataDirectoryLock.ts"
import * as NodeProcess from "../processes/NodeProcess.ts"
import * as Plan from "./Plan.ts"
import * as ReadableLine from "./ReadableLine.ts"
import * as Supervisor from "./Supervisor.ts"

export interface Options extends Plan.PlanOptions {
  /** Whether to remove the nodes' data before starting. */
  readonly reset: boolean
  /** Whether to print the nodes' routine events too. */
  readonly verbose: boolean
}

class StartRefused extends Data.TaggedError("StartRefused")<{ readonly message: string }> {}

const width = 8
const say = (text: string, source = "cluster") => {
  process.stdout.write(`${source.padEnd(width)}| ${text}\n`)
}

/** Locks the directory until the scope closes. A directory that cannot be opened may still be removed. */
const lockStopped = (directory: string) =>
  Effect.catchTags(Layer.build(DataDirectoryLock.layer({ directory })), {
    DataDirectoryFailure: () => Effect.void,
    DataDirectoryLocked: () =>
      new StartRefused({
        message: `a node still runs in ${directory}, so nothing was removed; stop the earlier \`npm start\` with Ctrl-C, or end its script \`scripts/start.ts\` and its nodes`
      })
  })

/** Removes only the nodes' directories and the KEK. Anything else in the data directory stays. */
const reset = Effect.fnUntraced(function* ({ kekFile, nodes }: Plan.Plan) {
  for (const { directory } of nodes) if (existsSync(directory)) yield* lockStopped(directory)
  const paths = [...nodes.map(({ directory }) => directory), kekFile]
  const existingPaths = paths.filter((path) => existsSync(path))
  for (const path of existingPaths) {
    yield* Effect.promise(() => rm(path, { recursive: true, force: true }))
  }
  const names = existingPaths.map((path) => relative(process.cwd(), path))
  say(names.length === 0 ? "there was nothing to remove" : `removed ${names.join(", ")}`)
}, Effect.scoped)

const generateKek = Effect.fnUntraced(function* ({ kekFile }: Plan.Plan) {
  if (existsSync(kekFile)) return
  yield* Effect.promise(() => mkdir(dirname(kekFile), { recursive: true }))
  const { code, stderr } = yield* NodeProcess.run("kek", "generate", "--out", kekFile)
  if (code !== 0) return yield* new StartRefused({ message: stderr.trim() })
  say(`made a key-encryption key, ${relative(process.cwd(), kekFile)}`)
})

/** Asks the cluster whether it encrypts, because the flags only count for a new cluster. */
const encryptionOf = Effect.fnUntraced(
  function* ({ beginsInPlaintext, nodes }: Plan.Plan) {
    const client = yield* RpcClientSocket.connect({ path: join(nodes[0]!.directory, "SOCKET") })
    // A read waits until the node has caught up with a leader.
    yield* Idempotent.ask(client.get("any"))
    const { phase } = yield* client.call("AdminStatus")
    if (phase < 2)
      return "the log is in plaintext; to encrypt it: npm run -s sealog -- encryption enable"
    return beginsInPlaintext
      ? "the log is encrypted already; to begin in plaintext, add --reset"
      : "the log is encrypted"
  },
  Effect.scoped,
  Effect.catch(({ message }) =>
    Effect.succeed(`cannot tell whether the log is encrypted: ${message}`)
  )
)

const announce = ({ nodes }: Plan.Plan, encryption: string) => {
  const endpoints = nodes.map(({ clients }) => clients).join(",")
  say("all three nodes serve:")
  for (const { clients, metrics, name } of nodes) {
    say(`  ${name}  clients ${clients}  http://${metrics}/metrics`)
  }
  say(`try: export SEALOG_ENDPOINT=${endpoints}; npm run -s sealog -- status`)
  say(encryption)
  say("Ctrl-C stops them; `npm start -- --reset` deletes the data and starts again")
}

/** Runs until it is interrupted or no node is left. */
export const run = Effect.fnUntraced(function* (options: Options) {
  const plan = Plan.planOf(options)
  if (options.reset) yield* reset(plan)
  yield* generateKek(plan)
  const serving = new Set<string>()
  const allServe = yield* Latch.make(false)
  const ready = (node: Plan.PlannedNode) => {
    if (serving.has(node.name)) say(`serves clients at ${node.clients}`, node.name)
    serving.add(node.name)
    if (serving.size === plan.nodes.length) allServe.openUnsafe()
  }
  const ui = Plan.pageOf(plan)
  const page = Supervisor.runOnce(
    ui.arguments,
    {
      log: (line) => say(line.replace(/^open /, "see them in a browser: "), "page"),
      note: (text) => say(text),
      ready: () => {}
    },
    ui.directory
  )
  yield* allServe.await.pipe(
    Effect.andThen(encryptionOf(plan)),
    Effect.map((encryption) => announce(plan, encryption)),
    Effect.andThen(page),
    Effect.forkScoped
  )
  yield* Effect.forEach(
    plan.nodes,
    (node) =>
      Supervisor.supervise(plan, node, {
        log: (line) => {
          if (options.verbose || !ReadableLine.isRoutine(line))
            say(ReadableLine.readable(line), node.name)
        },
        note: (text) => say(text),
        ready: () => ready(node)
      }),
    { concurrency: "unbounded", discard: true }
  ).pipe(
    Effect.onInterrupt(() => Effect.sync(() => say("all nodes have stopped"))),
    Effect.tap(() => Effect.sync(() => say("no node is left")))
  )
  return yield* new StartRefused({ message: "every node has refused to start or halted" })
}, Effect.scoped)
