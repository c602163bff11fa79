/** An application under test: a real node, runner processes that are its clients, and their journal. */
import { mkdtempSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as Context from "effect/Context"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import * as Layer from "effect/Layer"
import * as Stream from "effect/Stream"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as TemporaryDirectory from "../../scripts/processes/TemporaryDirectory.ts"
import { KvStore, SealogClient, Watch } from "../../src/client.ts"
import { bytesOf, textOf } from "../../src/layers/library/effect-cluster/Records.ts"
import * as Diagnosis from "./Diagnosis.ts"
import * as Journal from "./Journal.ts"
import type { Settings } from "./RunnerProgram.ts"

export class RunFailure extends Data.TaggedError("RunFailure")<{ readonly message: string }> {}

export type Options = Pick<Settings, "expirationMillis" | "isForgetful">
export type Application = Effect.Success<ReturnType<typeof make>>
export type Runner = Effect.Success<ReturnType<Application["start"]>>

export const make = Effect.fnUntraced(function* (options: Options) {
  const directory = yield* TemporaryDirectory.make("workflow-rounds")
  const node = yield* NodeProcess.serve({ directory: join(directory, "node"), nodeName: "n1" })
  const client = yield* Layer.build(SealogClient.layer({ endpoints: [node.address] }))
  const journalPath = join(directory, "journal")
  const journal = yield* Journal.open(journalPath)
  const endWatch = yield* Effect.provideContext(watchResults(journal), client)
  const events: Array<Journal.Event> = []
  const readEvents = Effect.map(journal.read, (more) => {
    for (const event of more) events.push(event)
    return events
  })
  const processes: Array<Diagnosis.Process> = []
  const diagnose = (what: string) =>
    Effect.flatMap(readEvents, (all) =>
      Effect.provideContext(Diagnosis.of(what, all, processes), client)
    )
  const waitFor = makeWaitFor(diagnose)
  const eventOf = <Tag extends Journal.Event["_tag"]>(
    tag: Tag,
    what: string,
    matches: (event: Extract<Journal.Event, { _tag: Tag }>) => boolean
  ) => {
    type Match = Parameters<typeof matches>[0]
    const isMatch = (event: Journal.Event): event is Match =>
      event._tag === tag && matches(event as Match)
    return waitFor(
      what,
      Effect.map(readEvents, (all) => all.findLast(isMatch))
    )
  }
  let [runnerCount, orderCount] = [0, 0]

  return {
    eventOf,
    waitFor,
    append: journal.append,
    /** Bundles the runner program with the Sealog sources in the folder `sources`. */
    build: (sources = join(import.meta.dirname, "../../src")) =>
      Effect.promise(() => bundle(directory, sources)),
    /** Returns once the runner has a shard. It gets a new address unless you pass a port. */
    start: Effect.fnUntraced(function* (program: string, oldPort?: number) {
      const [name, port] = [`r${++runnerCount}`, oldPort ?? (yield* keptPorts(1))[0]!]
      const settings: Settings = {
        ...options,
        runner: name,
        port,
        endpoint: node.address,
        journalPath
      }
      const child = yield* NodeProcess.start([JSON.stringify(settings)], { program })
      processes.push({ ...child, name, port })
      const { listedPorts } = yield* Effect.raceFirst(
        eventOf("Ready", `a shard of ${name}`, ({ runner }) => runner === name),
        Effect.flatMap(child.end, ({ stderr, stdout }) =>
          Effect.fail(new RunFailure({ message: `${name} has ended: ${stdout}${stderr}` }))
        )
      )
      return { ...child, listedPorts, name, port }
    }),
    /** Every runner that is ready calls the workflow for each of these orders. */
    order: Effect.fnUntraced(function* (count: number) {
      const orders = Array.from({ length: count }, () => `o${++orderCount}`)
      for (const order of orders) yield* journal.append({ _tag: "Ordered", order })
      return orders
    }),
    recordOf: (port: number) =>
      Context.get(client, KvStore).get(bytesOf(`cluster/runner/127.0.0.1:${port}`)),
    /** Returns all events, once the watch has caught up. */
    finish: Effect.andThen(endWatch, readEvents)
  }
})

export const awaitAnswers = Effect.fnUntraced(function* (
  { eventOf }: Application,
  runners: ReadonlyArray<Runner>,
  orders: ReadonlyArray<string>
) {
  for (const { name } of runners) {
    for (const order of orders) {
      const what = `the answer to ${order} at ${name}`
      yield* eventOf("Answered", what, (event) => event.runner === name && event.order === order)
    }
  }
})

export const awaitForgotten = ({ recordOf, waitFor }: Application, { name, port }: Runner) =>
  waitFor(
    `the removal of ${name}`,
    Effect.map(recordOf(port), (record) => (record ? undefined : true))
  )

const makeWaitFor =
  (diagnose: (what: string) => Effect.Effect<string>) =>
  <A, E>(what: string, poll: Effect.Effect<A | undefined, E>) =>
    Effect.gen(function* () {
      for (;;) {
        const value = yield* poll
        if (value !== undefined) return value
        yield* Effect.sleep(Journal.pollMillis)
      }
    }).pipe(
      Effect.timeoutOrElse({
        duration: hangMillis,
        orElse: () =>
          Effect.flatMap(diagnose(what), (text) =>
            Effect.fail(new RunFailure({ message: `timed out waiting for ${what}\n${text}` }))
          )
      })
    )

/** Records each result that reaches the store. Returns the effect that ends the watch. */
const watchResults = Effect.fnUntraced(function* (journal: Journal.Journal) {
  const [store, watch] = [yield* KvStore, yield* Watch]
  const prefix = bytesOf("cluster/message/exit/")
  const { since } = yield* watch.keep({})
  const watching = yield* watch.changes({ span: { _tag: "Prefix", prefix }, from: since }).pipe(
    Stream.flatMap(({ changes }) => Stream.fromIterable(changes)),
    Stream.takeWhile(({ key }) => key.length > prefix.length),
    Stream.runForEach((change) => {
      const [, result] =
        /"value":"(o\d+\/[^"]+)"/.exec(change._tag === "Put" ? textOf(change.value) : "") ?? []
      return result === undefined ? Effect.void : journal.append({ _tag: "Stored", result })
    }),
    Effect.forkScoped
  )
  return Effect.andThen(
    store.put(prefix, bytesOf("end")),
    Effect.timeout(Fiber.join(watching), hangMillis)
  )
})

async function bundle(parent: string, sources: string): Promise<string> {
  const directory = mkdtempSync(join(parent, "program-"))
  const entry = join(directory, "entry.js")
  const lines = [
    `import * as client from ${JSON.stringify(join(sources, "client.ts"))}`,
    `import * as cluster from ${JSON.stringify(join(sources, "cluster.ts"))}`,
    `import { main } from ${JSON.stringify(join(import.meta.dirname, "RunnerProgram.ts"))}`,
    "main(client, cluster)"
  ]
  writeFileSync(entry, lines.join("\n"))
  writeFileSync(join(directory, "package.json"), JSON.stringify({ type: "module" }))
  const address = new URL("../../scripts/build/Bundle.ts", import.meta.url).href
  const Bundle = (await import(address)) as typeof import("../../scripts/build/Bundle.ts")
  await Bundle.write({ programs: { runner: entry }, directory })
  return join(directory, "runner.js")
}
