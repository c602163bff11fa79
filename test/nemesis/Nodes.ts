/**
 * The nodes of an episode: real `sealog serve` processes that faults can kill, stop and restart. Each has a
 * proxy in front of its peer address, and another in front of its client endpoint.
 *
 * Members and clients use the proxies. The operator, and nodes that forward requests, use a node's client
 * endpoint directly. No process outlives the scope, even if it is stopped, and `endedByThemselves` reports
 * every unexpected exit. A node's stderr goes to `NAME.log`.
 */
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { pathToFileURL } from "node:url"
import * as Effect from "effect/Effect"
import * as Scope from "effect/Scope"
import { restartAlarmsIn } from "../../scripts/processes/Cluster.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as BuiltPrograms from "../support/BuiltPrograms.ts"
import { ClientLinks } from "./ClientLinks.ts"
import * as Failpoint from "./Failpoint.ts"
import { PeerLinks } from "./PeerLinks.ts"
import * as PeerOrigin from "./PeerOrigin.ts"
import * as Proxy from "./Proxy.ts"

export interface Place {
  readonly nodeName: NodeName
  readonly directory: string
  readonly log: string
  /** The endpoint on which the node itself listens for clients. */
  readonly client: Endpoint.Endpoint
  /** The proxy to which clients connect. */
  readonly clientProxy: Endpoint.Endpoint
  /** The peer address that the members know, which is that of a proxy. */
  readonly peer: Endpoint.Endpoint
  readonly boundPort: number
}

export interface Options {
  readonly directory: string
  readonly kekFile: string
  readonly beginsInPlaintext: boolean
  readonly random: () => number
  /** The one-way latency between nodes. */
  readonly apartMillis?: number | undefined
  /** The directory in which failpoints are armed. Without it the nodes have no failpoints. */
  readonly failpoints?: string | undefined
  /** Selects the nodes that keep the production compaction limit, which no episode reaches. Default: none. */
  readonly keepsLog?: ((nodeName: string) => boolean) | undefined
  /** Plants a bug: nodes time out too soon, so transient errors reach clients (`NodePreload`). */
  readonly isImpatient?: boolean
  /** The name of another bug to plant (`NodePlanted`). */
  readonly planted?: string | undefined
}

type Running = NodeProcess.Running

/** Mutable: one node that was started at least once. */
interface Member {
  readonly place: Place
  readonly flags: ReadonlyArray<string>
  process: Running | undefined
}

/** Compact at 300 entries and keep the last 50, so that a few hundred writes force a snapshot. */
const compaction = "300,50"
const intoFile = ["sh", "-c", 'log="$1"; shift; exec "$@" 2>>"$log"', "sh"]

export type Nodes = Effect.Success<ReturnType<typeof make>>

export const make = Effect.fnUntraced(function* (options: Options) {
  const { directory, kekFile, random } = options
  const scope = yield* Effect.scope
  const links = new PeerLinks(options.apartMillis)
  const clientLinks = new ClientLinks()
  const members = new Map<string, Member>()

  const place = (nodeName: string) =>
    Effect.map(placeOf(nodeName, { directory, random }), ({ clientProxy, made, peerProxy }) => {
      links.add(nodeName, peerProxy)
      clientLinks.add(nodeName, clientProxy)
      return made
    }).pipe(Scope.provide(scope))

  /** Spawns the process. It may take a long time to start serving. */
  const spawn = (member: Member) => {
    const { client, directory, nodeName } = member.place
    const serveArguments = NodeProcess.serveArguments({
      ...{ directory, nodeName, kekFile, flags: member.flags },
      listen: Endpoint.format(client)
    })
    return NodeProcess.start(serveArguments, launchOf(member.place, options)).pipe(
      Scope.provide(scope),
      Effect.tap((process) =>
        Effect.sync(() => {
          member.process = process
        })
      )
    )
  }

  const memberOf = (nodeName: string): Member => members.get(nodeName)!
  /** Sends SIGKILL and waits for the process to exit. */
  const kill = (nodeName: string) =>
    Effect.suspend(() => {
      const { process } = memberOf(nodeName)
      memberOf(nodeName).process = undefined
      if (process === undefined) return Effect.void
      process.kill("SIGKILL")
      return Effect.asVoid(process.end)
    })
  return {
    links,
    clientLinks,
    place,
    /** Starts a node for the first time. */
    start: (at: Place, flags: ReadonlyArray<string>) => {
      const member: Member = { place: at, flags, process: undefined }
      members.set(at.nodeName, member)
      return spawn(member)
    },
    restart: (nodeName: string) => Effect.suspend(() => spawn(memberOf(nodeName))),
    /** Waits until the node is serving. */
    ready: (nodeName: string) =>
      Effect.suspend(() => memberOf(nodeName).process?.firstLine ?? Effect.succeed("")),
    kill,
    /** Sends SIGTERM, as an operator would, and returns the exit code. */
    stop: (nodeName: string) =>
      Effect.gen(function* () {
        const { process } = memberOf(nodeName)
        memberOf(nodeName).process = undefined
        process?.kill("SIGTERM")
        const code = process === undefined ? null : (yield* process.end).code
        return { nodeName, code }
      }),
    signal: (nodeName: string, signal: "SIGSTOP" | "SIGCONT") =>
      Effect.sync(() => void memberOf(nodeName).process?.kill(signal)),
    /** Kills the node and drops it from the episode. */
    dismiss: (nodeName: string) =>
      Effect.andThen(
        kill(nodeName),
        Effect.sync(() => void members.delete(nodeName))
      ),
    ...viewOf(members, kekFile)
  }
})

/** Queries about the nodes that need no request to them. */
const viewOf = (members: ReadonlyMap<string, Member>, kekFile: string) => {
  const memberOf = (nodeName: string): Member => members.get(nodeName)!
  return {
    kekFile,
    /** The names of all nodes of the episode, running or not. */
    names: () => [...members.keys()],
    isRunning: (nodeName: string) => {
      const process = members.get(nodeName)?.process
      return process !== undefined && process.ended() === undefined
    },
    isKilled: (nodeName: string) => members.get(nodeName)?.process === undefined,
    /** Returns 0 if the node has no process. */
    pidOf: (nodeName: string) => members.get(nodeName)?.process?.pid ?? 0,
    directoryOf: (nodeName: string) => memberOf(nodeName).place.directory,
    endpointOf: (nodeName: string) => memberOf(nodeName).place.client,
    peerOf: (nodeName: string) => memberOf(nodeName).place.peer,
    /** Returns one sentence for each node that exited without being killed. */
    endedByThemselves: () =>
      [...members.values()].flatMap(({ place: { nodeName }, process }) => {
        const exit = process?.ended()
        return exit === undefined
          ? []
          : [`${nodeName} ended by itself (${exit.signal ?? `exit code ${exit.code}`})`]
      }),
    /** The direct client endpoints of all nodes, healthy or not, for the operator. */
    endpoints: () => [...members.values()].map(({ place: { client } }) => client),
    /** The proxied client endpoints of all nodes, which network faults can affect. */
    clientEndpoints: () => [...members.values()].map(({ place: { clientProxy } }) => clientProxy)
  }
}

/** Chooses the ports, and opens the proxies. */
const placeOf = Effect.fnUntraced(function* (
  nodeName: string,
  { directory, random }: Pick<Options, "directory" | "random">
) {
  const [client, boundPort] = (yield* keptPorts(2)) as [number, number]
  const host = "127.0.0.1"
  const peerProxy = yield* Proxy.open({
    target: { host, port: boundPort },
    ...{ random, originOf: PeerOrigin.originOf }
  })
  const clientProxy = yield* Proxy.open({ target: { host, port: client }, random })
  const made: Place = {
    nodeName: nodeName as NodeName,
    directory: join(directory, nodeName),
    log: join(directory, `${nodeName}.log`),
    client: { host, port: client },
    clientProxy: clientProxy.address,
    peer: peerProxy.address,
    boundPort
  }
  return { made, peerProxy, clientProxy }
})

const launchOf = (
  { boundPort, log, nodeName, peer }: Place,
  { beginsInPlaintext, failpoints, isImpatient = false, keepsLog = () => false, planted }: Options
): NodeProcess.Launch => ({
  beginsInPlaintext,
  wrapper: [...intoFile, log],
  // The preload changes only the modules of the command that was bundled with it.
  program: BuiltPrograms.pathOf("src/main.ts"),
  environment: {
    NODE_OPTIONS: `--import ${pathToFileURL(BuiltPrograms.pathOf("test/nemesis/NodePreload.ts"))}`,
    SEALOG_TEST_NEMESIS_LISTEN: `${peer.port}=${boundPort}`,
    SEALOG_TEST_NEMESIS_FROM: PeerOrigin.addressOf(nodeName),
    ...(planted === undefined ? {} : { SEALOG_TEST_NEMESIS_PLANTED: planted }),
    ...(isImpatient ? { SEALOG_TEST_NEMESIS_PATIENCE_MILLIS: "500" } : {}),
    ...(keepsLog(nodeName) ? {} : { SEALOG_TEST_NEMESIS_COMPACTION: compaction }),
    ...(failpoints === undefined
      ? {}
      : { [Failpoint.directoryVariable]: failpoints, [Failpoint.nameVariable]: nodeName })
  }
})

/** Counts the occurrences of `what` in the stderr of all nodes. */
export const told = (places: ReadonlyArray<Place>, what: string): number =>
  places
    .filter(({ log }) => existsSync(log))
    .reduce((count, { log }) => count + readFileSync(log, "utf8").split(what).length - 1, 0)

/** No fault touches the files or the KEK of a running node, so each alarm of the restart check is false. */
export const falseAlarms = (places: ReadonlyArray<Place>): ReadonlyArray<string> =>
  places
    .flatMap(({ log }) => (existsSync(log) ? restartAlarmsIn(readFileSync(log, "utf8")) : []))
    .map((line) => `a false alarm: ${line}`)
