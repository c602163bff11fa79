/**
 * A real PostgreSQL as Debian has it, durable as it comes, for as long as the scope is open: alone, or with a
 * standby that can take its place.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process"
import { chownSync, existsSync, readdirSync } from "node:fs"
import { join } from "node:path"
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { answered } from "./Asking.ts"
import { hangMillis } from "./HangGuard.ts"
import { keptPorts } from "./KeptPort.ts"
import * as TemporaryDirectory from "./TemporaryDirectory.ts"

class PostgresMissing extends Data.TaggedError("PostgresMissing")<{ readonly message: string }> {}

const home = "/usr/lib/postgresql"

/** Why there is none; `undefined` if there is. */
export const missing: string | undefined =
  existsSync(home) && readdirSync(home).length > 0
    ? undefined
    : "there is no PostgreSQL here; install postgresql"

/** It refuses to run as root. */
const userOf = (): { uid?: number; gid?: number } => {
  if (process.getuid?.() !== 0) return {}
  const idOf = (kind: string) =>
    Number(execFileSync("id", [kind, "postgres"], { encoding: "utf8" }))
  return { uid: idOf("-u"), gid: idOf("-g") }
}

/** The newest that is installed. */
const programs = Effect.suspend(() => {
  if (missing !== undefined) return Effect.fail(new PostgresMissing({ message: missing }))
  const version = readdirSync(home).toSorted((one, other) => Number(other) - Number(one))[0]!
  return Effect.succeed(join(home, version, "bin"))
})

interface Place {
  readonly bin: string
  /** Ours alone, of the user that runs it. */
  readonly directory: string
  readonly user: ReturnType<typeof userOf>
}

export interface Server {
  readonly port: number
  /** Where programs connect. */
  readonly url: string
  /** Ends all of its processes with SIGKILL. */
  readonly kill: Effect.Effect<void>
  /** It keeps its connections and does nothing, until the effect is run that this one returns. */
  readonly pause: Effect.Effect<Effect.Effect<void>>
  /** Runs a program of PostgreSQL's in the directory of the data, which has the name that was given. */
  readonly run: (program: string, ...line: ReadonlyArray<string>) => Effect.Effect<void>
  readonly query: (...statements: ReadonlyArray<string>) => Effect.Effect<void>
}

const running = ({ bin, directory, user }: Place): Server["run"] => {
  const options = { ...user, cwd: directory, stdio: "ignore" } as const
  return (program, ...line) =>
    Effect.sync(() => {
      execFileSync(join(bin, program), line, options)
    })
}

/** Returns when it is gone. */
const end = (child: ChildProcess, signal: () => void) =>
  Effect.callback<void>((resume) => {
    if (child.exitCode !== null || child.signalCode !== null) return resume(Effect.void)
    child.once("exit", () => resume(Effect.void))
    signal()
  })

/** One server on the data of this name; killed with the scope. */
const serve = Effect.fnUntraced(function* (place: Place, data: string) {
  const { bin, directory, user } = place
  const [port] = yield* keptPorts(1)
  const settings = ["listen_addresses=127.0.0.1", `port=${port}`, "unix_socket_directories="]
  const line = ["-D", data, ...settings.flatMap((setting) => ["-c", setting])]
  const options = { ...user, cwd: directory, stdio: "ignore" } as const
  const child = yield* Effect.acquireRelease(
    Effect.sync(() => spawn(join(bin, "postgres"), line, options)),
    // It ends at once, and takes its own processes with it.
    (child) => end(child, () => child.kill("SIGQUIT"))
  )
  /** To all of its processes, which are no group: the first one stops before it can start another. */
  const signalAll = (signal: NodeJS.Signals) => {
    const pid = child.pid!
    process.kill(pid, "SIGSTOP")
    const found = spawnSync("ps", ["-o", "pid=", "--ppid", `${pid}`], { encoding: "utf8" }).stdout
    for (const each of [
      ...found
        .split("\n")
        .map(Number)
        .filter((one) => one > 0),
      pid
    ]) {
      process.kill(each, signal)
    }
  }
  const isReady = Effect.sync(() => {
    const asked = spawnSync(join(bin, "pg_isready"), ["-h", "127.0.0.1", "-p", String(port)])
    return asked.status === 0 ? true : undefined
  })
  yield* Effect.orDie(Effect.timeout(answered(isReady), hangMillis))
  const url = `postgres://postgres@127.0.0.1:${port}/postgres`
  const run = running(place)
  const query: Server["query"] = (...statements) =>
    Effect.forEach(statements, (each) => run("psql", "-d", url, "-c", each), { discard: true })
  return {
    port: port!,
    url,
    kill: end(child, () => signalAll("SIGKILL")),
    pause: Effect.sync(() => {
      signalAll("SIGSTOP")
      return Effect.sync(() => signalAll("SIGCONT"))
    }),
    run,
    query
  }
})

/** On a new directory. */
const startAlone = Effect.gen(function* () {
  const bin = yield* programs
  const directory = yield* TemporaryDirectory.make("postgres")
  const user = userOf()
  if (user.uid !== undefined) chownSync(directory, user.uid, user.gid!)
  const place = { bin, directory, user }
  const how = ["--auth=trust", "--username=postgres", "--encoding=UTF8", "--locale=C"]
  yield* running(place)("initdb", "--pgdata=primary", ...how)
  return { place, primary: yield* serve(place, "primary") }
})

/** With a standby that has each commit before it is answered, or follows as fast as it can. */
export const startPair = Effect.fnUntraced(function* (standbyIs: "synchronous" | "asynchronous") {
  const { place, primary } = yield* startAlone
  const copying = ["-D", "standby", "--write-recovery-conf", "--checkpoint=fast"]
  yield* primary.run("pg_basebackup", "-d", primary.url, ...copying)
  const standby = yield* serve(place, "standby")
  if (standbyIs === "synchronous") {
    const setting = "ALTER SYSTEM SET synchronous_standby_names = '*'"
    yield* primary.query(setting, "SELECT pg_reload_conf()")
  }
  /** Returns when it takes writes. */
  const promote = standby.run("pg_ctl", "promote", "-D", "standby", "--wait")
  return { primary, standby, promote }
})

/** With the standbys `a` and `b`, and this value of `synchronous_standby_names`. */
export const startThree = Effect.fnUntraced(function* (standbyNames: string) {
  const { place, primary } = yield* startAlone
  const startStandby = (name: string) => {
    const source = `${primary.url}?application_name=${name}`
    const copying = ["-D", name, "--write-recovery-conf", "--checkpoint=fast", "--no-sync"]
    return Effect.andThen(
      primary.run("pg_basebackup", "-d", source, ...copying),
      serve(place, name)
    )
  }
  const [a, b] = [yield* startStandby("a"), yield* startStandby("b")]
  const setting = `ALTER SYSTEM SET synchronous_standby_names = '${standbyNames}'`
  yield* primary.query(setting, "SELECT pg_reload_conf()")
  return { primary, a, b }
})

/** Returns where programs connect. */
export const start = ({ hasStandby }: { readonly hasStandby: boolean }) =>
  hasStandby
    ? Effect.map(startPair("synchronous"), ({ primary }) => primary.url)
    : Effect.map(startAlone, ({ primary }) => primary.url)
