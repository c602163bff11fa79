/**
 * `sealog member`: who the cluster is, one change at a time (SPEC §15).
 *
 * Any member may be asked: changes are handed to the leader. Proof: `test/e2e/Members.test.ts`.
 */
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import type { MemberStatus } from "../../domain/api/MemberApi.ts"
import * as Endpoint from "../../domain/Endpoint.ts"
import { MemberId, NodeName } from "../../domain/Ids.ts"
import * as ShellCommand from "../../domain/ShellCommand.ts"
import type * as RpcClientSocket from "../client/RpcClientSocket.ts"
import * as ReplaceMember from "../operations/ReplaceMember.ts"
import * as Client from "./Client.ts"
import * as MemberProgress from "./MemberProgress.ts"
import * as Output from "./Output.ts"
import * as Progress from "./Progress.ts"
import * as RenewKey from "./RenewKey.ts"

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
    () => "Expected NAME=HOST:PORT, the name of a node and the address for its peers"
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

const list = Command.make(
  "list",
  Client.flags,
  Effect.fnUntraced(function* (given) {
    const client = yield* Client.connect(given)
    const { memberId } = yield* client.status
    // Where this client has reached it says more than what the node calls itself.
    const asked = client.endpoint()
    const members = (yield* client.members).map((member) =>
      member.id === memberId && asked !== undefined ? { ...member, endpoint: asked } : member
    )
    yield* Output.answer({ json: { members }, text: textOf(members) })
  }, Effect.scoped)
).pipe(Command.withDescription("Show the members, as the node sees them that is asked"))

const add = Command.make(
  "add",
  {
    newcomer,
    ...Client.flags,
    learner: Flag.Boolean("learner").pipe(
      Flag.withDescription("It stays a learner: receives the log and has no vote"),
      Flag.withDefault(false)
    )
  },
  Effect.fnUntraced(function* ({ learner, newcomer: { address, nodeName }, ...given }) {
    const client = yield* Client.connect(given)
    const log = MemberProgress.look(client, (all) => MemberProgress.logOf(all, nodeName))
    const done = yield* client
      .addMember({ nodeName, address, learner })
      .pipe(Progress.during(`${nodeName} receives the log`, log))
    const verb = done.wasAlready ? "was already" : "is now"
    yield* Output.answer({
      json: done,
      text: `${nodeName} ${verb} member ${done.id}, a ${done.role}`
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Let in a node that was started with serve --join; it votes once it has caught up"
  )
)

const invite = Command.make(
  "invite",
  Client.flags,
  Effect.fnUntraced(function* (given) {
    const client = yield* Client.connect(given)
    const { join, validMillis } = yield* client.inviteMember
    yield* Output.answer({
      json: { join, validMillis },
      text: ShellCommand.of("--join", join)
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Let one node in from another machine: start it with what this prints, within an hour"
  )
)

const accept = Command.make(
  "accept",
  {
    name,
    ...Client.flags,
    id: Flag.Int("id").pipe(
      Flag.withDescription("The number of the member, if several nodes have this name"),
      Flag.filterMap(Option.liftPredicate(Schema.is(MemberId)), () => "Expected a member's number"),
      Flag.optional
    )
  },
  Effect.fnUntraced(function* ({ id, name: nodeName, ...given }) {
    const client = yield* Client.connect(given)
    const done = yield* client.acceptMember(nodeName, Option.getOrUndefined(id))
    const text = `this node accepts ${nodeName} (member ${done.id}) from now on`
    yield* Output.answer({ json: done, text })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Let a node that was away follow a member that joined since, if no other member can confirm it"
  )
)

const promote = Command.make(
  "promote",
  { name, ...Client.flags },
  Effect.fnUntraced(function* (given) {
    const client = yield* Client.connect(given)
    const done = yield* Progress.untilAnswered(client.promoteMember(given.name))
    yield* Output.answer({
      json: done,
      text: `${given.name} (member ${done.id}) is a voter now`
    })
  }, Effect.scoped)
).pipe(Command.withDescription("Give a learner that has caught up its vote"))

const textOfRemoved = (nodeName: NodeName, { id }: { readonly id: number }): string =>
  `${nodeName} (member ${id}) is removed; stop it and delete its data directory`

/** Goes on where an earlier attempt has failed: what was removed is no reason to keep the keys. */
const removedAsCompromised = Effect.fnUntraced(function* <E extends { readonly _tag: string }>(
  client: RpcClientSocket.Client,
  nodeName: NodeName,
  removed: Effect.Effect<{ readonly id: number }, E>
) {
  const done = yield* Effect.catchIf(
    removed,
    ({ _tag }) => _tag === "MemberUnknown",
    () => Effect.undefined
  )
  yield* client.rotateDek({ purpose: "raft" })
  const renewed = yield* RenewKey.renewed(client)
  const first =
    done === undefined ? `no member is called ${nodeName} any more` : textOfRemoved(nodeName, done)
  yield* Output.answer({
    json: { ...done, ...renewed },
    text: `${first}\nboth data keys are replaced; ${RenewKey.textOf(renewed)}`
  })
})

const remove = Command.make(
  "remove",
  {
    name,
    ...Client.flags,
    isCompromised: Flag.Boolean("compromised").pipe(
      Flag.withDescription("Somebody else has its directory and the KEK: replace the keys it knew"),
      Flag.withDefault(false)
    )
  },
  Effect.fnUntraced(function* ({ isCompromised, name: nodeName, ...given }) {
    const client = yield* Client.connect(given)
    const removed = Progress.untilAnswered(client.removeMember(nodeName))
    if (isCompromised) return yield* removedAsCompromised(client, nodeName, removed)
    const done = yield* removed
    yield* Output.answer({ json: done, text: textOfRemoved(nodeName, done) })
  }, Effect.scoped)
).pipe(Command.withDescription("Take a member out, running or not; its number is never used again"))

const replace = Command.make(
  "replace",
  { name: name, ...Client.flags },
  Effect.fnUntraced(function* ({ name: nodeName, ...given }) {
    const client = yield* Client.connect(given)
    const json = yield* Progress.follow(
      ReplaceMember.make(client, nodeName),
      () => Progress.waitForAnswer
    )
    yield* Output.answer({
      json,
      text: `start ${nodeName} on the new machine, in an empty directory, with\n${ShellCommand.of("--join", json.join)}`
    })
  }, Effect.scoped)
).pipe(
  Command.withDescription(
    "Put another machine in the place of a member that died; can be given again"
  )
)

export const command = Command.make("member").pipe(
  Command.withDescription("Show and change the members of the cluster"),
  Command.withSubcommands([list, add, invite, accept, promote, remove, replace])
)
