/**
 * `sealog member` shows and changes the members of the cluster, one change at a time (SPEC §15).
 *
 * Any member accepts a change and forwards it to the leader. Proof: `test/e2e/Members.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import * as Endpoint from "../../domain/Endpoint.ts"
import { MemberId, NodeName } from "../../domain/Ids.ts"
import * as ShellCommand from "../../domain/ShellCommand.ts"
import type { MemberStatus } from "../../domain/server/api/MemberApi.ts"
import type * as RpcClientSocket from "../client/RpcClientSocket.ts"
import type * as ProcedureClient from "../procedures/ProcedureClient.ts"
import * as RemoveCompromised from "../procedures/RemoveCompromised.ts"
import * as ReplaceMember from "../procedures/ReplaceMember.ts"
import * as Client from "./Client.ts"
import * as Flags from "./Flags.ts"
import * as Listing from "./Listing.ts"
import * as MemberProgress from "./MemberProgress.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"
import * as RenewKey from "./RenewKey.ts"
import * as Warnings from "./Warnings.ts"

const nameOf = Option.liftPredicate(Schema.is(NodeName))

export const name = Argument.String("NAME").pipe(
  Argument.filterMap(nameOf, () => "Expected the name of a member")
)

const newcomer = Argument.String("NAME=HOST:PORT").pipe(
  Argument.filterMap(
    (text) => {
      const at = text.indexOf("=")
      const address = Endpoint.parse(text.slice(at + 1))
      const isUsable = at > 0 && address !== undefined && address.port > 0
      return isUsable
        ? Option.map(nameOf(text.slice(0, at)), (nodeName) => ({ nodeName, address }))
        : Option.none()
    },
    () => "Expected NAME=HOST:PORT, the name of a node and its peer address"
  )
)

const textOf = (members: ReadonlyArray<MemberStatus>): string =>
  Output.columns([
    ["member", "name", "", "peers", "clients", "lag", ""],
    ...members.map((member) => [
      member.id,
      member.nodeName,
      member.role,
      member.address ?? "none",
      member.endpoint ?? "-",
      member.lag ?? "-",
      noteOf(member)
    ])
  ])

const noteOf = ({ isConnected, isLeader }: MemberStatus): string => {
  if (isLeader) return "leader"
  return isConnected ? "" : "not connected"
}

const listingOf = Effect.fnUntraced(function* (client: RpcClientSocket.Client) {
  const { memberId } = yield* client.call("AdminStatus")
  // For the connected node, show the address that this client used, because that address is known to work.
  const dialledEndpoint = client.endpoint()
  const members = (yield* client.call("MemberList")).map((member) =>
    member.id === memberId && dialledEndpoint !== undefined
      ? { ...member, endpoint: dialledEndpoint }
      : member
  )
  return { json: { members }, text: textOf(members) }
})

const list = Client.command(
  "list",
  "List the members, as reported by the connected node",
  (client) => Listing.answer(client, listingOf(client))
)

const add = Command.make(
  "add",
  {
    newcomer,
    ...Client.flags,
    learner: Flags.plainToggle(
      "learner",
      "Add the node as a learner, which receives the log but does not vote"
    )
  },
  Effect.fnUntraced(function* ({ learner, newcomer: { address, nodeName }, ...flags }) {
    const client = yield* Client.connect(flags)
    const log = MemberProgress.look(client, (all) => MemberProgress.logOf(all, nodeName))
    const outcome = yield* client
      .call("MemberAdd", { nodeName, address: Endpoint.format(address), learner })
      .pipe(Progress.during(`${nodeName} receives the log`, log))
    const verb = outcome.wasAlready ? "was already" : "is now"
    yield* Output.answer({
      json: outcome,
      text: `${nodeName} ${verb} member ${outcome.id}, a ${outcome.role}`
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Add a node that was started with `serve --join`. The node becomes a voter once it has caught up"
  )
)

const invite = Client.command(
  "invite",
  "Invite one node from another machine. Prints a --join flag; start the new node with that flag within an hour",
  Effect.fnUntraced(function* (client) {
    const { join, validMillis } = yield* client.call("MemberInvite")
    yield* Output.answer({
      json: { join, validMillis },
      text: ShellCommand.flag("--join", join)
    })
  })
)

const accept = Command.make(
  "accept",
  {
    name,
    ...Client.flags,
    id: Flag.Int("id").pipe(
      Flag.withDescription("Member number; needed only if several nodes have the same name"),
      Flag.filterMap(Option.liftPredicate(Schema.is(MemberId)), () => "Expected a member's number"),
      Flags.given
    )
  },
  Effect.fnUntraced(function* ({ id, name: nodeName, ...flags }) {
    const client = yield* Client.connect(flags)
    const outcome = yield* client.call("MemberAccept", {
      nodeName,
      ...(id !== undefined && { id })
    })
    const text = `this node accepts ${nodeName} (member ${outcome.id}) from now on`
    yield* Output.answer({ json: outcome, text })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Make a node trust a new member that joined while the node was offline. Use this only if no other member can vouch for the new one"
  )
)

const promote = Command.make(
  "promote",
  { name, ...Client.flags },
  Effect.fnUntraced(function* (flags) {
    const client = yield* Client.connect(flags)
    const outcome = yield* Progress.untilAnswered(
      client.call("MemberPromote", { nodeName: flags.name })
    )
    yield* Output.answer({
      json: outcome,
      text: `${flags.name} (member ${outcome.id}) is a voter now`
    })
  }, Effect.scoped)
).pipe(Command.withDescription("Make a learner a voter, once it has caught up"))

const textOfRemoved = (nodeName: NodeName, { id }: { readonly id: number }): string =>
  `${nodeName} (member ${id}) is removed; stop it, but delete its data directory only once \`sealog status --check\` passes at another member`

const removeCompromised = Effect.fnUntraced(function* (
  client: ProcedureClient.Client,
  nodeName: NodeName
) {
  yield* Warnings.ofFingerprint(client)
  let isRemoved = false
  const warn = (cause: Cause.Cause<unknown>) => {
    const rest = `its keys might still be in use; ${RemoveCompromised.keyReplacement}`
    if (isRemoved) return Output.complain(`${nodeName} is removed, but ${rest}`)
    if (!Cause.hasInterruptsOnly(cause)) return Effect.void
    return Output.complain(
      `interrupted: if \`sealog member list\` still shows ${nodeName}, run the same command again. Otherwise ${rest}`
    )
  }
  const result = yield* Progress.follow(RemoveCompromised.make(client, nodeName), ({ step }) => {
    isRemoved = step !== "remove"
    return Progress.waitForAnswer
  }).pipe(Effect.onError(warn))
  yield* Output.answer({
    json: result,
    text: `${textOfRemoved(nodeName, result)}\nboth data keys are replaced; ${RenewKey.textOf(result)}`
  })
})

const remove = Command.make(
  "remove",
  {
    name,
    ...Client.flags,
    isCompromised: Flags.plainToggle(
      "compromised",
      "Also replace the encryption keys that the member knew; use this if the member's data directory and the KEK have leaked"
    )
  },
  Effect.fnUntraced(function* ({ isCompromised, name: nodeName, ...flags }) {
    const client = yield* Client.connect(flags)
    if (isCompromised) return yield* removeCompromised(client, nodeName)
    const outcome = yield* Progress.untilAnswered(client.call("MemberRemove", { nodeName }))
    yield* Output.answer({ json: outcome, text: textOfRemoved(nodeName, outcome) })
  }, Effect.scoped)
).pipe(
  Command.withDescription("Remove a member, running or not; its member number is never reused")
)

const replace = Command.make(
  "replace",
  { name: name, ...Client.flags },
  Effect.fnUntraced(function* ({ name: nodeName, ...flags }) {
    const client = yield* Client.connect(flags)
    const json = yield* Progress.follow(
      ReplaceMember.make(client, nodeName),
      () => Progress.waitForAnswer
    )
    yield* Output.answer({
      json,
      text: `start ${nodeName} on the new machine, in an empty directory, with its --peer-listen address and\n${ShellCommand.flag("--join", json.join)}`
    })
  }, Effect.scoped)
).pipe(Command.withDescription("Replace a dead member with another machine; safe to run again"))

export const command = Command.make("member").pipe(
  Command.withDescription("Show and change the members of the cluster"),
  Command.withSubcommands([list, add, invite, accept, promote, remove, replace])
)
