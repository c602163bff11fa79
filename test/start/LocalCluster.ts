/** Runs three supervised nodes on this machine, and prints their output. */
import { existsSync } from "node:fs"
import { mkdir, rm } from "node:fs/promises"
import { dirname, relative } from "node:path"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as NodeProcess from "../processes/NodeProcess.ts"
import * as Options from "./Options.ts"
import * as Plan from "./Plan.ts"
import * as ReadableLine from "./ReadableLine.ts"
import * as Supervisor from "./Supervisor.ts"

const width = 8
const say = (text: string, source = "cluster") => {
  process.stdout.write(`${source.padEnd(width)}| ${text}\n`)
}

/** Removes only the nodes' directories and the KEK. Anything else in the data directory stays. */
const reset = Effect.fnUntraced(function* ({ kekFile, nodes }: Plan.Plan) {
  const paths = [...nodes.map(({ directory }) => directory), kekFile]
  const existingPaths = paths.filter((path) => existsSync(path))
  for (const path of existingPaths) {
    yield* Effect.promise(() => rm(path, { recursive: true, force: true }))
    say(`removed ${relative(process.cwd(), path)}`)
  }
  if (existingPaths.length === 0) say("there was nothing to remove")
})

const generateKek = Effect.fnUntraced(function* ({ kekFile }: Plan.Plan) {
  if (existsSync(kekFile)) return
  yield* Effect.promise(() => mkdir(dirname(kekFile), { recursive: true }))
  const { code, stderr } = yield* NodeProcess.run("kek", "generate", "--out", kekFile)
  if (code !== 0) return yield* new Options.OptionsRefused({ message: stderr.trim() })
  say(`made a key-encryption key, ${relative(process.cwd(), kekFile)}`)
})

const announce = ({ nodes }: Plan.Plan) => {
  const endpoints = nodes.map(({ clients }) => clients).join(",")
  say("all three nodes serve:")
  for (const { clients, metrics, name, peers } of nodes) {
    say(`  ${name}  clients ${clients}  peers ${peers}  http://${metrics}/metrics`)
  }
  say(`try: npm run -s sealog -- status --endpoint ${endpoints}`)
  say("Ctrl-C stops them; `npm start -- --reset` deletes the data and starts again")
}

/** Runs until it is interrupted or no node is left. */
export const run = Effect.fnUntraced(function* (options: Options.Options) {
  const plan = Plan.planOf(options)
  if (options.reset) yield* reset(plan)
  yield* generateKek(plan)
  const serving = new Set<string>()
  const allServe = yield* Latch.make(false)
  let isAnnounced = false
  const ready = (node: Plan.PlannedNode) => {
    say(`serves clients at ${node.clients}`, node.name)
    serving.add(node.name)
    if (isAnnounced || serving.size < plan.nodes.length) return
    isAnnounced = true
    announce(plan)
    allServe.openUnsafe()
  }
  const page = Supervisor.runOnce(Plan.pageArguments(plan), {
    log: (line) => say(line.replace(/^open /, "see them in a browser: "), "page"),
    note: (text) => say(text),
    ready: () => {}
  })
  yield* Effect.forkScoped(Effect.andThen(allServe.await, page))
  yield* Effect.forEach(
    plan.nodes,
    (node) =>
      Supervisor.supervise(plan, node, {
        log: (line) => say(ReadableLine.readable(line), node.name),
        note: (text) => say(text),
        ready: () => ready(node)
      }),
    { concurrency: "unbounded", discard: true }
  ).pipe(
    Effect.onInterrupt(() => Effect.sync(() => say("all nodes have stopped"))),
    Effect.tap(() => Effect.sync(() => say("no node is left")))
  )
  return yield* new Options.OptionsRefused({ message: "every node has refused to start or halted" })
}, Effect.scoped)
