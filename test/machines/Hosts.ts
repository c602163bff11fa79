/**
 * Simulates several hosts on one machine. Each host is a network namespace with an address and a name. The
 * wire between them (`Wire.ts`) delays and records every packet.
 *
 * Needs root, `ip` and `socat`. Closing the scope removes everything. The machine's own network configuration
 * is not changed.
 */
import { execFile, spawn } from "node:child_process"
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { promisify } from "node:util"
import { Worker } from "node:worker_threads"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import type { Place } from "../../scripts/processes/Cluster.ts"
import { keptPorts } from "../../scripts/processes/KeptPort.ts"

/** A command that creates or changes a host failed. */
export class HostFailure extends Data.TaggedError("HostFailure")<{ readonly message: string }> {}

export interface WireSettings {
  readonly port: number
  /** The one-way delay between two hosts. */
  readonly millis: number
  /** The path of the packet capture. */
  readonly record: string
}

/** A message to the wire: either stop, or use this new routing table. */
export type WireOrder =
  | "end"
  | ReadonlyArray<readonly [string, { readonly port: number; readonly isCut: boolean }]>

/** Returns why this machine cannot simulate hosts, or `undefined` if it can. */
export const missing = (): string | undefined => {
  if (process.getuid?.() !== 0) return "network namespaces need root"
  const paths = (process.env.PATH ?? "").split(":")
  const tool = ["ip", "socat"].find((name) => !paths.some((path) => existsSync(join(path, name))))
  if (tool !== undefined) return `there is no \`${tool}\` on this machine`
  return existsSync("/dev/net/tun") ? undefined : "there is no /dev/net/tun on this machine"
}

const execute = promisify(execFile)
const run = (command: string, ...rest: ReadonlyArray<string>) =>
  Effect.tryPromise({
    try: () => execute(command, rest),
    catch: (cause) => new HostFailure({ message: `${command} ${rest.join(" ")}: ${cause}` })
  })

/** Starts a process, and kills it when the scope closes. */
const startProcess = (command: string, ...rest: ReadonlyArray<string>) =>
  Effect.acquireRelease(
    Effect.sync(() => spawn(command, rest, { stdio: "ignore" })),
    (child) => Effect.sync(() => void child.kill("SIGKILL"))
  )

const startWire = (settings: WireSettings) =>
  Effect.acquireRelease(
    Effect.callback<Worker>((resume) => {
      const worker = new Worker(new URL("./Wire.ts", import.meta.url), { workerData: settings })
      worker.once("message", () => resume(Effect.succeed(worker)))
    }),
    (worker) => Effect.promise(() => worker.terminate())
  )

interface Host {
  readonly name: string
  readonly space: string
  readonly device: string
  /** The UDP port of this host's end of the wire. */
  readonly port: number
  address: string
  isCut: boolean
}

const peerPort = 7170
const clientPort = 7070

/** `ip netns exec` mounts the files in this folder over the same names in /etc. */
const filesOf = ({ space }: Host) => `/etc/netns/${space}`

const makeHost = Effect.fnUntraced(function* (host: Host, wirePort: number) {
  const { address, device, port, space } = host
  yield* Effect.acquireRelease(run("ip", "netns", "add", space), () =>
    Effect.ignore(run("ip", "netns", "delete", space))
  )
  yield* Effect.acquireRelease(
    Effect.sync(() => mkdirSync(filesOf(host), { recursive: true })),
    () => Effect.sync(() => rmSync(filesOf(host), { recursive: true }))
  )
  const wire = `UDP4-DATAGRAM:127.0.0.1:${wirePort},bind=127.0.0.1:${port}`
  yield* startProcess("socat", `TUN,tun-name=${device},tun-type=tun,iff-no-pi,iff-up`, wire)
  // Wait until the device is up, which is `socat`'s last set-up step. Moving it earlier would kill `socat`.
  const up = Effect.map(
    run("ip", "link", "show", device, "up"),
    ({ stdout }) => stdout || undefined
  )
  yield* answered(up)
  // Retry, because the device does not appear in the namespace immediately after the move.
  yield* answered(Effect.as(run("ip", "link", "set", device, "netns", space), true))
  const addAddress = run("ip", "-n", space, "address", "add", `${address}/24`, "dev", device)
  yield* answered(Effect.as(addAddress, true))
  yield* run("ip", "-n", space, "link", "set", device, "up")
  yield* run("ip", "-n", space, "link", "set", "lo", "up")
})

/** A node serves clients only on its host's loopback. This forwards a local port to that address. */
const forwardClientPort = Effect.fnUntraced(function* ({ name, space }: Host, directory: string) {
  const [port] = yield* keptPorts(1)
  const path = join(directory, `${name}.sock`)
  const insideCommand = ["socat", `UNIX-LISTEN:${path},fork`, `TCP4:127.0.0.1:${clientPort}`]
  yield* startProcess("ip", "netns", "exec", space, ...insideCommand)
  const localListener = `TCP4-LISTEN:${port},bind=127.0.0.1,fork,reuseaddr`
  yield* startProcess("socat", localListener, `UNIX-CONNECT:${path}`)
  return { host: "127.0.0.1", port: port! }
})

export interface Options {
  readonly directory: string
  readonly names: ReadonlyArray<string>
  readonly millis: number
  /** Each host resolves as `NAME.DOMAIN` for each of these domains. */
  readonly domains?: readonly [string, ...ReadonlyArray<string>]
}

/** Creates the hosts, which exist until the scope closes. */
export const make = Effect.fnUntraced(function* (options: Options) {
  const { directory, domains = ["example"], millis, names } = options
  const [wirePort, ...ports] = yield* keptPorts(1 + names.length)
  const record = join(directory, "packets.pcap")
  const wire = yield* startWire({ port: wirePort!, millis, record })
  const hosts = names.map(
    (name, at): Host => ({
      name,
      space: `sealog-${process.pid}-${name}`,
      device: `sl${process.pid}n${at}`,
      port: ports[at]!,
      address: `10.77.0.${at + 1}`,
      isCut: false
    })
  )
  /** Sends the current addresses to the wire, and writes them to every host's hosts file. */
  const publishAddresses = Effect.sync(() => {
    wire.postMessage(hosts.map(({ address, isCut, port }) => [address, { port, isCut }]))
    const namesOf = (name: string) => domains.map((domain) => `${name}.${domain}`).join(" ")
    const text = hosts.map(({ address, name }) => `${address} ${namesOf(name)}\n`).join("")
    // Overwrite in place, because running processes have this very file mounted.
    for (const host of hosts) {
      writeFileSync(join(filesOf(host), "hosts"), `127.0.0.1 localhost\n${text}`)
    }
  })
  for (const host of hosts) yield* makeHost(host, wirePort!)
  yield* publishAddresses
  const places = new Map<string, Place>()
  for (const host of hosts) {
    places.set(host.name, {
      peer: { host: `${host.name}.${domains[0]}`, port: peerPort },
      client: yield* forwardClientPort(host, directory),
      listen: `127.0.0.1:${clientPort}`,
      wrapper: ["ip", "netns", "exec", host.space]
    })
  }
  const at = (name: string) => hosts.find((host) => host.name === name)!
  const stopWire = Effect.callback<void>((resume) => {
    wire.once("message", () => resume(Effect.void))
    wire.postMessage("end" satisfies WireOrder)
  })
  return {
    places,
    addressOf: (name: string) => at(name).address,
    /** Drops all packets to and from this host while `isCut` is true. */
    cut: (name: string, isCut: boolean) =>
      Effect.suspend(() => {
        at(name).isCut = isCut
        return publishAddresses
      }),
    /** Gives the host a new address, and points its name at that address. */
    move: Effect.fnUntraced(function* (name: string, address: string) {
      const host = at(name)
      const change = (verb: string, which: string) =>
        run("ip", "-n", host.space, "address", verb, `${which}/24`, "dev", host.device)
      yield* change("delete", host.address)
      yield* change("add", address)
      host.address = address
      yield* publishAddresses
    }),
    /** Runs a command on a host. */
    on: (name: string, ...command: ReadonlyArray<string>) =>
      run("ip", "netns", "exec", at(name).space, ...command),
    /** Stops the wire, and returns the path of the packet capture. */
    packets: Effect.as(stopWire, record)
  }
})

export type Hosts = Effect.Success<ReturnType<typeof make>>
