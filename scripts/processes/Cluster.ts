/**
 * A cluster of real processes on loopback, which a test starts, kills and restarts as an operator would.
 *
 * The peer and client addresses are chosen once, so a restarted node keeps its addresses. Every wait is for
 * a response from the nodes, never just for a fixed time.
 */
import { join } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import * as Scope from "effect/Scope"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import { answered } from "./Asking.ts"
import { hangMillis } from "./HangGuard.ts"
import { keptPorts } from "./KeptPort.ts"
import * as NodeProcess from "./NodeProcess.ts"
import * as Quiet from "./Quiet.ts"

/** The cluster did not reach the expected state in time. */
export class ClusterStuck extends Data.TaggedError("ClusterStuck")<{ readonly message: string }> {}

export interface Options {
  /** Each node keeps its data in a subdirectory with the node's name. */
  readonly directory: string
  readonly names: ReadonlyArray<string>
  readonly kekFile?: string
  /** Extra arguments for every `serve`. */
  readonly flags?: ReadonlyArray<string>
  /** The `main.js` of another build. The default is the command of this checkout. */
  readonly program?: string | undefined
  /** How every node is launched. `program` and a place's `wrapper` take precedence. */
  readonly launch?: NodeProcess.Launch
  /** Where each node runs. The default is loopback. */
  readonly places?: ReadonlyMap<string, Place> | undefined
}

export interface Place {
  /** The address at which its peers reach the node. */
  readonly peer: Endpoint.Endpoint
  /** Where the node listens for its peers, if a relay at `peer` leads there. */
  readonly peerListen?: Endpoint.Endpoint
  /** The address at which this process reaches the node's client port. */
  readonly client: Endpoint.Endpoint
  /** The node's `--listen` address, if it differs from `client`. */
  readonly listen?: string
  /** The command prefix that runs a process on that host. */
  readonly wrapper?: ReadonlyArray<string>
}

/** Overrides for starting one node differently from how the cluster was founded. */
export interface Start {
  /** Replaces the bootstrap flags and the cluster's extra flags. */
  readonly flags?: ReadonlyArray<string>
  readonly kekFile?: string
  readonly program?: string | undefined
}

export type Running = Effect.Success<ReturnType<typeof NodeProcess.ready>>

/** Polls until `ask` returns a value. Fails after the hang timeout, with `what` in the message. */
export const until = <A, E, R>(
  what: string,
  ask: Effect.Effect<A | undefined, E, R>
): Effect.Effect<A, ClusterStuck, R> =>
  Effect.timeoutOrElse(answered(ask), {
    duration: hangMillis,
    orElse: () => Effect.fail(new ClusterStuck({ message: `no ${what} in ${hangMillis} ms` }))
  })

/** Returns a node's own status, or fails if the node does not answer within two seconds. */
export const statusAt = (endpoint: Endpoint.Endpoint) =>
  Effect.scoped(
    Effect.flatMap(RpcClientSocket.connect(endpoint), ({ call }) => call("AdminStatus"))
  ).pipe(Effect.timeout(2_000))

/** Counts the elections won after the first, from the logs of processes that have ended. */
export const leaderChanges = (ended: ReadonlyArray<NodeProcess.Ended>): number =>
  ended.reduce((sum, { stderr }) => sum + stderr.split("event=LeadershipGained").length - 1, -1)

/** Returns the lines of a node's log in which the restart check reports something. */
export const restartAlarmsIn = (log: string): ReadonlyArray<string> =>
  log
    .split("\n")
    .filter((line) => /event=(RestartUnsafe|KekFileUnreadable|LocalSocketRebound)/.test(line))

const onLoopback = Effect.fnUntraced(function* (names: ReadonlyArray<string>) {
  const ports = yield* keptPorts(2 * names.length)
  const loopback = (at: number): Endpoint.Endpoint => ({ host: "127.0.0.1", port: ports[at]! })
  return new Map<string, Place>(
    names.map((nodeName, at) => [
      nodeName,
      { peer: loopback(2 * at), client: loopback(2 * at + 1) }
    ])
  )
})

/** Returns each node's addresses and `serve` options. */
const makePlaces = Effect.fnUntraced(function* (options: Options) {
  const places = options.places ?? (yield* onLoopback(options.names))
  const peerOf = (nodeName: string) => Endpoint.format(places.get(nodeName)!.peer)
  const bootstrap = options.names.map((name) => `${name}=${peerOf(name)}`).join(",")
  const serveOptions = (nodeName: string, start: Start = {}): NodeProcess.ServeOptions => {
    const kekFile = start.kekFile ?? options.kekFile
    const { client, listen = Endpoint.format(client), peerListen, wrapper } = places.get(nodeName)!
    const relayed =
      peerListen === undefined
        ? []
        : ["--peer-listen", Endpoint.format(peerListen), "--peer-advertise", peerOf(nodeName)]
    return {
      directory: join(options.directory, nodeName),
      nodeName,
      listen,
      launch: {
        ...options.launch,
        program: start.program ?? options.program,
        ...(wrapper === undefined ? {} : { wrapper })
      },
      ...(kekFile === undefined ? {} : { kekFile }),
      flags: start.flags ?? ["--bootstrap", bootstrap, ...relayed, ...(options.flags ?? [])]
    }
  }
  return {
    endpointOf: (nodeName: string) => places.get(nodeName)!.client,
    peerOf,
    serveOptions
  }
})

/** Waits for a leader that a majority of the cluster follows in the same term, and returns its name. */
const leaderAmong = (nodes: ReadonlyMap<string, Running>, memberCount: number) =>
  until(
    "leader",
    Effect.gen(function* () {
      const answers = yield* Effect.forEach(
        [...nodes.values()],
        ({ endpoint }) => Effect.option(statusAt(endpoint)),
        { concurrency: "unbounded" }
      )
      const statuses = answers.flatMap((answer) => (answer._tag === "Some" ? [answer.value] : []))
      const leading = statuses.filter(({ role }) => role === "Leader")
      const newest = leading.toSorted((a, b) => b.term - a.term)[0]
      if (newest === undefined) return undefined
      const followers = statuses.filter(
        ({ leader, term }) => leader === newest.memberId && term === newest.term
      )
      return 2 * followers.length > memberCount ? newest.nodeName : undefined
    })
  )

/** Starts every node, and waits until the cluster is quiet. With another build, only until all serve. */
export const start = Effect.fnUntraced(function* (options: Options) {
  const { endpointOf, peerOf, serveOptions } = yield* makePlaces(options)
  const nodes = new Map<string, Running>()
  const ended: Array<NodeProcess.Ended> = []
  const scope = yield* Effect.scope
  const register = (nodeName: string, node: Running) => {
    const running = { ...node, endpoint: endpointOf(nodeName) }
    nodes.set(nodeName, running)
    return running
  }
  /** Starts a node in the cluster's scope, so that it outlives the scope of the caller. */
  const begin = (nodeName: string, start?: Start) =>
    Effect.map(Scope.provide(NodeProcess.serve(serveOptions(nodeName, start)), scope), (node) =>
      register(nodeName, node)
    )
  const end = (nodeName: string, signal: NodeJS.Signals) =>
    Effect.suspend(() => {
      const node = nodes.get(nodeName)!
      nodes.delete(nodeName)
      node.kill(signal)
      return Effect.tap(node.end, (result) => Effect.sync(() => ended.push(result)))
    })
  const directoryOf = (nodeName: string) => join(options.directory, nodeName)
  const quiet = Effect.suspend(() =>
    Quiet.wait([...nodes].map(([name, { stderr }]) => ({ directory: directoryOf(name), stderr })))
  )
  yield* Effect.forEach(options.names, (nodeName) => begin(nodeName), { concurrency: "unbounded" })
  // The earliest releases cannot answer the wait's questions.
  if (options.program === undefined) yield* quiet

  return {
    nodes,
    leader: leaderAmong(nodes, options.names.length),
    /** Waits until the running nodes are connected, have caught up, and have replaced their keys. */
    quiet,
    /** Where each node serves clients, whether it runs or not. */
    endpointOf,
    peerOf,
    directoryOf,
    /** The exit status and output of each process that was killed or stopped. */
    ended,
    /** Sends a node the signal and waits until it has exited. */
    end,
    /** Kills a node with SIGKILL and waits until it is gone. */
    kill: (nodeName: string) => end(nodeName, "SIGKILL"),
    /** Stops a node with SIGTERM and waits until it has exited. */
    stop: (nodeName: string) => end(nodeName, "SIGTERM"),
    restart: begin,
    /** Starts the node without waiting until it serves, because it may be refused or have to wait. */
    attempt: (nodeName: string, start: Start) => {
      const nodeOptions = serveOptions(nodeName, start)
      const starting = NodeProcess.start(
        NodeProcess.serveArguments(nodeOptions),
        nodeOptions.launch
      )
      return Scope.provide(starting, scope)
    },
    /** Waits until a process from `attempt` serves, and adds it to `nodes`. */
    admit: (nodeName: string, node: NodeProcess.Running) =>
      Effect.map(NodeProcess.ready(node), (running) => register(nodeName, running))
  }
})
