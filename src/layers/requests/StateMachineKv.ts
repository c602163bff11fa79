/** The key-value machine as the state machine of a node. */
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"
import * as Command from "../../domain/kv/Command.ts"
import * as KvMachine from "../../domain/kv/KvMachine.ts"
import * as Level from "../../domain/level/Level.ts"
import { StateMachine } from "../../services/requests/StateMachine.ts"

export const layer: Layer.Layer<StateMachine> = Layer.succeed(StateMachine, {
  apply: KvMachine.apply,
  canApply: (request, level) => {
    const command = Command.decode(request)
    if (Result.isFailure(command)) return false
    return level >= Level.watchesAndLeases || Command.leaseOf(command.success) === undefined
  },
  read: KvMachine.read
})
