/**
 * The lifetime that a caller gives to a key, and its conversion to a deadline (SPEC §28).
 *
 * The leader converts it before it proposes the write, so applying an entry never reads a clock.
 * Proof: `test/layers/store/expiry/KeyExpiry.test.ts`.
 */

import * as Limits from "../../Limits.ts"
import type { Command, Delete, Put } from "../kv/Command.ts"
import type { AnyOperation, ExpiringPut, Expiry, Operation, Txn } from "../kv/Txn.ts"
import { LeaseTimeOutOfRange } from "../lease/Errors.ts"

/** A key is overdue this long after its deadline. No call may see an overdue key. */
export const graceMillis = 2_000

/** A deadline further from now is a mistake, such as a time in seconds. */
const distanceMillisMax = 2 * Limits.ttlMillisMax

/** Returns an error if the expiry is out of range. Without `nowMillis`, a deadline may lie in any year. */
export function refusalOf(expiry: Expiry, nowMillis?: number): LeaseTimeOutOfRange | undefined {
  const { ttlMillisMax: millisMax, ttlMillisMin: millisMin } = Limits
  if ("ttlMillis" in expiry) {
    const { ttlMillis } = expiry
    return isWithin(ttlMillis, millisMin, millisMax)
      ? undefined
      : new LeaseTimeOutOfRange({ ttlMillis, millisMin, millisMax, keyOption: "ttl" })
  }
  const { expiresAt } = expiry
  const ttlMillis = expiresAt - (nowMillis ?? expiresAt)
  if (isWithin(expiresAt, 0, Limits.deadlineMax) && Math.abs(ttlMillis) <= distanceMillisMax)
    return undefined
  const bounds = { millisMin: -distanceMillisMax, millisMax: distanceMillisMax }
  return new LeaseTimeOutOfRange({ ttlMillis, ...bounds, keyOption: "expiresAt" })
}

const isWithin = (value: number, min: number, max: number): boolean =>
  Number.isInteger(value) && value >= min && value <= max

/** Like {@link refusalOf}, for every put of a transaction. */
export function refusalIn(txn: Branches, nowMillis?: number): LeaseTimeOutOfRange | undefined {
  for (const operation of [...txn.onSuccess, ...txn.onFailure]) {
    const refusal = isExpiring(operation) ? refusalOf(operation.expiry, nowMillis) : undefined
    if (refusal !== undefined) return refusal
  }
  return undefined
}

interface Branches<Part = AnyOperation> {
  readonly onSuccess: ReadonlyArray<Part>
  readonly onFailure: ReadonlyArray<Part>
}

const isExpiring = (operation: AnyOperation): operation is ExpiringPut =>
  operation?._tag === "ExpiringPut"

/** Whether no put of the transaction has an expiry. */
export const isAbsentFrom = <T extends Branches>(txn: T): txn is T & Branches<Operation> =>
  !txn.onSuccess.some(isExpiring) && !txn.onFailure.some(isExpiring)

export const isIn = (command: Command): boolean => command._tag === "Txn" && !isAbsentFrom(command)

/** Returns the expiries of the command's puts, those of `onSuccess` first. */
export const listIn = (command: Command): ReadonlyArray<Expiry> =>
  command._tag === "Txn"
    ? [...command.onSuccess, ...command.onFailure].filter(isExpiring).map(({ expiry }) => expiry)
    : []

/** Replaces each expiry, in the order of {@link listIn}. */
export function replace(txn: Txn, expiryOf: (put: ExpiringPut) => Expiry): Txn {
  const replaceOne = (operation: AnyOperation): AnyOperation =>
    isExpiring(operation) ? { ...operation, expiry: expiryOf(operation) } : operation
  return {
    ...txn,
    onSuccess: txn.onSuccess.map(replaceOne),
    onFailure: txn.onFailure.map(replaceOne)
  }
}

/** Replaces each time to live with a deadline. */
export const resolve = (txn: Txn, nowMillis: number): Txn =>
  replace(txn, ({ expiry }) =>
    "ttlMillis" in expiry ? { expiresAt: nowMillis + expiry.ttlMillis } : expiry
  )

/** Returns every part of a write that names a key. */
export const partsOf = (
  command: Put | Delete | Txn
): ReadonlyArray<Txn["compares"][number] | AnyOperation> =>
  command._tag === "Txn"
    ? [...command.compares, ...command.onSuccess, ...command.onFailure]
    : [command]

/** Returns the keys whose existence shows in the result of a write. */
export const keysSeenBy = (command: Put | Delete | Txn): ReadonlyArray<Uint8Array> =>
  partsOf(command)
    .filter(({ _tag }) => _tag !== "Put" && _tag !== "ExpiringPut")
    .map(({ key }) => key)
