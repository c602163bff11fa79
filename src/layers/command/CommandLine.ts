/**
 * The command line: all commands, and what happens around each of them.
 *
 * `src/main.ts` runs it in a real process; tests also run it in their own (`CommandProcess`).
 */

import * as ConfigProvider from "effect/ConfigProvider"
import * as CliConfig from "effect/cli/CliConfig"
import * as Command from "effect/cli/Command"
import * as GlobalFlag from "effect/cli/GlobalFlag"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Logger from "effect/Logger"
import { version } from "../../domain/Version.ts"
import { OutageReport } from "../Outage.ts"
import * as CommandAccess from "./Access.ts"
import * as CommandArguments from "./Arguments.ts"
import * as CommandDump from "./Dump.ts"
import * as CommandEncryption from "./encryption/Encryption.ts"
import * as CommandFailure from "./Failure.ts"
import * as CommandHttp from "./Http.ts"
import * as CommandKek from "./Kek.ts"
import * as CommandKv from "./kv/Kv.ts"
import * as CommandLeader from "./Leader.ts"
import * as CommandLease from "./Lease.ts"
import * as CommandLock from "./Lock.ts"
import * as CommandMember from "./Member.ts"
import * as CommandOutput from "./Output.ts"
import { CommandProcess } from "./Process.ts"
import * as CommandRecover from "./Recover.ts"
import * as CommandReport from "./Report.ts"
import * as CommandSecret from "./Secret.ts"
import * as CommandSnapshot from "./Snapshot.ts"
import * as CommandStatus from "./Status.ts"
import * as CommandConfig from "./serve/ConfigFile.ts"
import * as CommandServeFlags from "./serve/Definition.ts"
import * as CommandUi from "./Ui.ts"
import * as CommandUpgrade from "./Upgrade.ts"

const sealog = Command.make("sealog").pipe(
  Command.withDescription("Replicated, encrypted log and key-value store"),
  Command.withSubcommands([
    CommandServeFlags.command,
    CommandKv.command,
    CommandLease.command,
    CommandLock.command,
    CommandHttp.command,
    CommandUi.command,
    CommandStatus.command,
    CommandMember.command,
    CommandAccess.command,
    CommandUpgrade.command,
    CommandLeader.command,
    CommandEncryption.command,
    CommandKek.command,
    CommandSecret.command,
    CommandSnapshot.command,
    CommandRecover.command,
    CommandReport.command,
    CommandDump.log,
    CommandDump.sidecar
  ]),
  // After the subcommands, which are the ones that ask for it.
  Command.withGlobalFlags([CommandOutput.Json, CommandConfig.File])
)

const environment = Layer.mergeAll(
  CommandFailure.presenter,
  CliConfig.layer({
    builtIns: [GlobalFlag.Help, GlobalFlag.Version, GlobalFlag.Completions, GlobalFlag.LogLevel]
  }),
  Layer.succeed(Logger.LogToStderr, true),
  Layer.succeed(OutageReport, CommandOutput.complain)
)

const parsed = Effect.gen(function* () {
  const { env } = yield* CommandProcess
  const line = yield* CommandArguments.typed
  return yield* Command.runWith(sealog, { version })(line).pipe(
    // Effect's default provider keeps the variables that it saw first, for all commands of a process.
    Effect.provideService(ConfigProvider.ConfigProvider, ConfigProvider.fromEnvRecord({ ...env }))
  )
})

/** Runs the command that the arguments of `CommandProcess` name; a failure is reported already. */
export const run: Effect.Effect<void, unknown, Command.Environment> = CommandArguments.arrived.pipe(
  Effect.andThen(CommandConfig.applied),
  Effect.andThen(parsed),
  Effect.provide(environment),
  CommandFailure.report
)
