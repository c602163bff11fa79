/** SPEC §18: the date of a key never changes once it is set, and is removed with the key. */
import { expect, it } from "vitest"
import * as KeyDates from "../../../src/domain/encryption/KeyDates.ts"
import type { KeyId } from "../../../src/domain/Ids.ts"
import { groupId } from "../replication/apply/Replica.ts"

const keys = (...ids: ReadonlyArray<number>) => ids.map((id) => ({ id: id as KeyId }))
const command = (createdMillis: number, ...ids: ReadonlyArray<number>) => ({
  createdMillis,
  keyIds: ids as ReadonlyArray<KeyId>
})

it("KeyDates sets a DEK's creation date only once, and drops the dates of DEKs that the cluster has removed", () => {
  const first = KeyDates.dated(undefined, command(100, 1, 2), keys(1, 2, 3))
  expect([...first]).toEqual([
    [1, 100],
    [2, 100]
  ])
  const second = KeyDates.dated(first, command(200, 1, 3, 9), keys(1, 3, 4))
  expect([...second]).toEqual([
    [1, 100],
    [3, 200]
  ])
  const record = KeyDates.encode(groupId, new Map([...second].toReversed()))
  expect(KeyDates.decode(groupId, record)).toMatchObject({ success: second })
})
