/**
 * Runs Debian's PostgreSQL with its default durability until the scope closes, either alone or with standbys
 * that can be promoted.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process"
import { chownSync, existsSync, readdirSync } from "node:fs"
import { connect, createServer, type Socket } from "node:net"
import { join } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { answered } from "./Asking.ts"
import { hangMillis } from "./HangGuard.ts"
import { keptPorts } from "./KeptPort.ts"
import * as TemporaryDirectory from "./TemporaryDirectory.ts"

class PostgresMissing extends Data.TaggedError("PostgresMissing")<{ readonly message: string }> {}

const home = "/usr/lib/postgresql"

/** Why PostgreSQL is not available, or `undefined` if it is installed. */
export const missing: string | undefined =
  !existsSync(home) || readdirSync(home).length === 0
    ? "there is no PostgreSQL here; install postgresql"
    : existsSync("/proc/self")
      ? undefined
      : "the processes of PostgreSQL cannot be listed without /proc"

/** PostgreSQL refuses to run as root, so root runs it as the user `postgres`. */
const userOf = (): { uid?: number; gid?: number } => {
  if (process.getuid?.() !== 0) return {}
  const idOf = (kind: string) =>
    Number(execFileSync("id", [kind, "postgres"], { encoding: "utf8" }))
  return { uid: idOf("-u"), gid: idOf("-g") }
}

/** The `bin` folder of the newest installed version. */
const programs = Effect.suspend(() => {
  if (missing !== undefined) return Effect.fail(new PostgresMissing({ message: missing }))
  const version = readdirSync(home).toSorted((one, other) => Number(other) - Number(one))[0]!
  return Effect.succeed(join(home, version, "bin"))
})

interface Place {
  readonly bin: string
  /** A private directory, owned by the user that runs the server. */
  readonly directory: string
  readonly user: ReturnType<typeof userOf>
}

export interface Server {
  readonly port: number
  /** The connection URL for clients. */
  readonly url: string
  /** Kills all of the server's processes with SIGKILL. */
  readonly kill: Effect.Effect<void>
  /** Stops the server without a checkpoint, and returns once it has recovered on the same port. */
  readonly crash: Effect.Effect<void>
  /** Freezes the server with its connections open. Returns the effect that resumes it. */
  readonly pause: Effect.Effect<Effect.Effect<void>>
  /** Runs a PostgreSQL program in the folder that holds the data directories. */
  readonly run: (program: string, ...line: ReadonlyArray<string>) => Effect.Effect<void>
  /** Like `run`, but returns what the program printed. */
  readonly output: (program: string, ...line: ReadonlyArray<string>) => Effect.Effect<string>
  readonly query: (...statements: ReadonlyArray<string>) => Effect.Effect<void>
}

const runnerFor = ({ bin, directory, user }: Place): Server["run"] => {
  const options = { ...user, cwd: directory, stdio: "ignore" } as const
  return (program, ...line) =>
    Effect.sync(() => {
      execFileSync(join(bin, program), line, options)
    })
}

/** Calls `signal`, and waits until the process has exited. */
const end = (child: ChildProcess, signal: () => void) =>
  Effect.callback<void>((resume) => {
    if (child.exitCode !== null || child.signalCode !== null) return resume(Effect.void)
    child.once("exit", () => resume(Effect.void))
    signal()
  })

/** Starts a server on the data directory `data`, and stops it when the scope closes. */
const serve = Effect.fnUntraced(function* (place: Place, data: string) {
  const { bin, directory, user } = place
  const [port] = yield* keptPorts(1)
  const settings = ["listen_addresses=127.0.0.1", `port=${port}`, "unix_socket_directories="]
  const line = ["-D", data, ...settings.flatMap((setting) => ["-c", setting])]
  const options = { ...user, cwd: directory, stdio: "ignore" } as const
  let child: ChildProcess
  const begin = Effect.sync(() => {
    child = spawn(join(bin, "postgres"), line, options)
  })
  // SIGQUIT is an immediate shutdown, which also ends the server's child processes.
  const quit = Effect.suspend(() => end(child, () => child.kill("SIGQUIT")))
  yield* Effect.acquireRelease(begin, () => quit)
  /** Signals each server process, as they share no group. Stops the parent first so that it cannot fork. */
  const signalAll = (signal: NodeJS.Signals) => {
    const pid = child.pid!
    process.kill(pid, "SIGSTOP")
    const childPids = spawnSync("ps", ["-o", "pid=", "--ppid", `${pid}`], {
      encoding: "utf8"
    }).stdout
    for (const target of [
      ...childPids
        .split("\n")
        .map(Number)
        .filter((childPid) => childPid > 0),
      pid
    ]) {
      process.kill(target, signal)
    }
  }
  const isReady = Effect.sync(() => {
    const probe = spawnSync(join(bin, "pg_isready"), ["-h", "127.0.0.1", "-p", String(port)])
    return probe.status === 0 ? true : undefined
  })
  const ready = Effect.orDie(Effect.timeout(answered(isReady), hangMillis))
  yield* ready
  const url = `postgres://postgres@127.0.0.1:${port}/postgres`
  const run = runnerFor(place)
  const query: Server["query"] = (...statements) =>
    Effect.forEach(statements, (statement) => run("psql", "-d", url, "-c", statement), {
      discard: true
    })
  return {
    port: port!,
    url,
    kill: Effect.suspend(() => end(child, () => signalAll("SIGKILL"))),
    crash: Effect.all([quit, begin, ready], { discard: true }),
    pause: Effect.sync(() => {
      signalAll("SIGSTOP")
      return Effect.sync(() => signalAll("SIGCONT"))
    }),
    run,
    output: (program: string, ...line: ReadonlyArray<string>) =>
      Effect.sync(() =>
        execFileSync(join(bin, program), line, {
          cwd: directory,
          encoding: "utf8",
          maxBuffer: 2 ** 28
        })
      ),
    query
  }
})

/** Starts a primary on a new data directory. */
export const startAlone = Effect.gen(function* () {
  const bin = yield* programs
  const directory = yield* TemporaryDirectory.make("postgres")
  const user = userOf()
  if (user.uid !== undefined) chownSync(directory, user.uid, user.gid!)
  const place = { bin, directory, user }
  const initFlags = ["--auth=trust", "--username=postgres", "--encoding=UTF8", "--locale=C"]
  yield* runnerFor(place)("initdb", "--pgdata=primary", ...initFlags)
  return { place, primary: yield* serve(place, "primary") }
})

/** Starts a primary and a standby. A synchronous standby has each commit before the client is answered. */
export const startPair = Effect.fnUntraced(function* (standbyIs: "synchronous" | "asynchronous") {
  const { place, primary } = yield* startAlone
  const backupFlags = ["-D", "standby", "--write-recovery-conf", "--checkpoint=fast"]
  yield* primary.run("pg_basebackup", "-d", primary.url, ...backupFlags)
  const standby = yield* serve(place, "standby")
  if (standbyIs === "synchronous") {
    const setting = "ALTER SYSTEM SET synchronous_standby_names = '*'"
    yield* primary.query(setting, "SELECT pg_reload_conf()")
  }
  /** Promotes the standby, and returns when it accepts writes. */
  const promote = standby.run("pg_ctl", "promote", "-D", "standby", "--wait")
  return { primary, standby, promote }
})

/** Starts a primary and the standbys `a` and `b`, with this value of `synchronous_standby_names`. */
export const startThree = Effect.fnUntraced(function* (standbyNames: string) {
  const { place, primary } = yield* startAlone
  const startStandby = (name: string) => {
    const source = `${primary.url}?application_name=${name}`
    const backupFlags = ["-D", name, "--write-recovery-conf", "--checkpoint=fast", "--no-sync"]
    return Effect.andThen(
      primary.run("pg_basebackup", "-d", source, ...backupFlags),
      serve(place, name)
    )
  }
  const [a, b] = [yield* startStandby("a"), yield* startStandby("b")]
  const setting = `ALTER SYSTEM SET synchronous_standby_names = '${standbyNames}'`
  yield* primary.query(setting, "SELECT pg_reload_conf()")
  return { primary, a, b }
})

/** Starts a server, and returns its connection URL. */
export const start = ({ hasStandby }: { readonly hasStandby: boolean }) =>
  hasStandby
    ? Effect.map(startPair("synchronous"), ({ primary }) => primary.url)
    : Effect.map(startAlone, ({ primary }) => primary.url)

/** A fixed address that leads to one server at a time, or to none, like a managed database's host. */
export const address = Effect.fnUntraced(function* (first: Server) {
  let target: Server | undefined = first
  const sockets = new Set<Socket>()
  const cut = () => {
    for (const socket of sockets) socket.destroy()
  }
  const relay = createServer((client) => {
    if (target === undefined) return void client.destroy()
    const server = connect(target.port, "127.0.0.1")
    for (const [from, to] of [
      [client, server],
      [server, client]
    ] as const) {
      sockets.add(from)
      from.on("error", () => {}).pipe(to)
      from.once("close", () => {
        sockets.delete(from)
        to.destroy()
      })
    }
  })
  const [port] = yield* keptPorts(1)
  yield* Effect.acquireRelease(
    Effect.callback<void>(
      (resume) => void relay.listen(port, "127.0.0.1", () => resume(Effect.void))
    ),
    () => Effect.sync(() => void [relay.close(), cut()])
  )
  return {
    url: `postgres://postgres@127.0.0.1:${port}/postgres`,
    leadTo: (server: Server | undefined) => {
      target = server
      cut()
    }
  }
})
