/**
 * Validates the arguments of administration, locks and elections, for programs without type checking. As in
 * `ByteArguments`, a refused argument causes a defect. Proof:
 * `test/layers/base/calls/OptionArguments.test.ts`.
 */

import * as Effect from "effect/Effect"
import * as Stream from "effect/Stream"
import type { KeyPurpose } from "../../../domain/encryption/DataKey.ts"
import { isSlotName } from "../../../domain/encryption/KeySlot.ts"
import type {
  EncryptionAdmin,
  RotateRequest
} from "../../../services/encryption/EncryptionAdmin.ts"
import type { Elections } from "../../../services/library/Elections.ts"
import type { Locks } from "../../../services/library/Locks.ts"
import type { ClusterAdmin } from "../../../services/membership/ClusterAdmin.ts"
import * as OptionArguments from "./OptionArguments.ts"

const { refusal, typeOf } = OptionArguments

/** An unknown purpose would be encoded as an entry that no member can apply. */
function purposeOf(purpose: KeyPurpose): KeyPurpose {
  if (purpose === "storage" || purpose === "raft") return purpose
  throw refusal('the purpose of a data key must be "storage" or "raft"')
}

export function rotationOf(input: RotateRequest): RotateRequest {
  const request = OptionArguments.of("rotateDek", input, {
    options: { purpose: [], replaces: [] },
    unsupported: [OptionArguments.rehearsal]
  })
  return { ...request, purpose: purposeOf(request.purpose) }
}

export const encryptionAdmin = (
  service: EncryptionAdmin["Service"]
): EncryptionAdmin["Service"] => ({
  ...service,
  rotateDek: (input) => Effect.suspend(() => service.rotateDek(rotationOf(input))),
  activeDek: (purpose) => Effect.suspend(() => service.activeDek(purposeOf(purpose))),
  addSlot: (slot) =>
    isSlotName(slot?.name)
      ? service.addSlot(slot)
      : Effect.die(refusal("the name of a slot must have 1 to 24 characters of A-Z a-z 0-9 _ . -")),
  removeSlots: (names) =>
    Array.isArray(names) && names.every((name) => typeof name === "string")
      ? service.removeSlots(names)
      : Effect.die(refusal("removeSlots takes an array of names"))
})

const addRules: OptionArguments.Rules = {
  options: { nodeName: [], address: [], learner: ["isLearner", "asLearner"] },
  unsupported: [
    {
      names: ["role"],
      advice: "use `learner`",
      isMeant: (role, { learner }) => role === "learner" && learner === undefined
    }
  ]
}

export const clusterAdmin = (service: ClusterAdmin["Service"]): ClusterAdmin["Service"] => ({
  ...service,
  add: (request) => Effect.suspend(() => service.add(OptionArguments.of("add", request, addRules)))
})

/** Accepts a number, a URL or a `Buffer` as its text. Plain objects would all get the same text. */
function textOf(input: unknown, what: "name" | "value"): string {
  const text = String(input)
  const isOpaque = typeof input === "object" && text.startsWith("[object ")
  if (input === undefined || input === null || typeof input === "function" || isOpaque) {
    throw refusal(`the ${what} of a lock or an election must be a string, not ${typeOf(input)}`)
  }
  if (text.isWellFormed()) return text
  throw refusal(`the ${what} has a lone surrogate, which UTF-8 cannot encode`)
}

export const locks = (service: Locks["Service"]): Locks["Service"] => ({
  withLock: (name, use) => Effect.suspend(() => service.withLock(textOf(name, "name"), use)),
  withLockIfAvailable: (name, use) =>
    Effect.suspend(() => service.withLockIfAvailable(textOf(name, "name"), use)),
  take: (name) => Effect.suspend(() => service.take(textOf(name, "name")))
})

export const elections = (service: Elections["Service"]): Elections["Service"] => ({
  campaign: (name, value, lead) =>
    Effect.suspend(() =>
      service.campaign(textOf(name, "name"), textOf(value ?? "", "value"), lead)
    ),
  leader: (name) => Effect.suspend(() => service.leader(textOf(name, "name"))),
  leaders: (name) => Stream.suspend(() => service.leaders(textOf(name, "name")))
})
