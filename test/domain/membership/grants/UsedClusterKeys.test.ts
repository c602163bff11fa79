/** SPEC §21: the cluster records which of its keys each client needs, with few log entries. */
import { describe, expect, it } from "vitest"
import type { KeyId } from "../../../../src/domain/Ids.ts"
import * as UsedClusterKeys from "../../../../src/domain/membership/grants/UsedClusterKeys.ts"

const key = (id: number) => id as KeyId
const [first, second] = [key(7), key(3)]

/** Records a client's uses, each a key and a day, while `current` is the cluster's key. */
const withUses = (
  seen: UsedClusterKeys.UsedClusterKeys | undefined,
  current: KeyId,
  ...uses: ReadonlyArray<readonly [KeyId, number]>
) =>
  uses.reduce<UsedClusterKeys.UsedClusterKeys | undefined>(
    (before, [keyId, day]) => UsedClusterKeys.withUse(before, { keyId, day }, current),
    seen
  )

const stateOf = (
  seen: UsedClusterKeys.UsedClusterKeys | undefined,
  current: KeyId,
  today: number
) => UsedClusterKeys.fileStateOf(seen, { current, today })

describe("the record of the cluster keys that a client uses", () => {
  it("starts with the cluster key in the client's access file, and does not change when the client uses the current key again", () => {
    const initial = UsedClusterKeys.given(first)
    expect(stateOf(initial, first, 1)).toBe("current")
    const used = withUses(initial, first, [first, 100])
    expect(used).toEqual([{ keyId: first, day: 100 }])
    expect(withUses(used, first, [first, 101], [first, 300])).toBe(used)
    // Once the key is outdated, further uses on the same day do not change the record either.
    const old = withUses(used, second, [first, 301])
    expect(old).toEqual([{ keyId: first, day: 301 }])
    expect(withUses(old, second, [first, 301], [first, 301])).toBe(old)
  })

  it("gains a replaced key that the client never used, unless the client needs no fingerprint or is locked out", () => {
    const [retired, current] = [key(1), key(9)]
    const offer = (...keyIds: ReadonlyArray<KeyId>) =>
      UsedClusterKeys.withOffer(
        keyIds.map((keyId) => ({ keyId, day: 5 })),
        second,
        (keyId) => keyId !== retired
      )
    const away = offer(retired, first)
    expect(away).toEqual([
      { keyId: second, day: 0 },
      { keyId: first, day: 5 }
    ])
    expect(withUses(away, current, [current, 6])).toEqual([{ keyId: current, day: 6 }])
    for (const keyId of [second, retired, UsedClusterKeys.certificate])
      expect(offer(keyId)).toEqual([{ keyId, day: 5 }])
  })

  it("shows that the client still needs a replaced cluster key until the client has used the new key", () => {
    const moment = { current: second, today: 9_000 }
    for (const seen of [UsedClusterKeys.given(first), withUses(undefined, first, [first, 100])!]) {
      expect(UsedClusterKeys.needs(seen, first, moment)).toBe(true)
      expect(stateOf(seen, second, 9_000)).toBe("outdated")
      const moved = withUses(seen, second, [second, 9_000])!
      expect(UsedClusterKeys.needs(moved, first, moment)).toBe(false)
      expect(stateOf(moved, second, 9_000)).toBe("current")
    }
    expect(stateOf(undefined, second, 9_000)).toBe("unknown")
  })

  it("shows both the old and the new key while the client alternates between them, and changes only once a day", () => {
    let seen = withUses(UsedClusterKeys.given(first), second, [second, 100], [first, 100])
    expect(stateOf(seen, second, 100)).toBe("both")
    let writeCount = 0
    for (let use = 0; use < 1_000; use++) {
      const day = 100 + Math.floor(use / 100)
      const next = withUses(seen, second, [use % 2 === 0 ? first : second, day])
      if (next !== seen) writeCount += 1
      seen = next
    }
    expect(writeCount).toBe(9)
    expect(stateOf(seen, second, 115)).toBe("both")
    expect(stateOf(seen, second, 116)).toBe("current")
  })

  it("shows that a metrics scraper needs no cluster key if it trusts the operator's TLS certificate instead", () => {
    const { certificate } = UsedClusterKeys
    const scraper = withUses(UsedClusterKeys.given(first), first, [certificate, 100])
    expect(scraper).toEqual([{ keyId: certificate, day: 100 }])
    expect(stateOf(scraper, second, 200)).toBe("current")
    // Another program uses the same access file, and does need a key.
    const both = withUses(scraper, first, [first, 100], [certificate, 101])
    expect(stateOf(both, second, 200)).toBe("outdated")
    expect(stateOf(withUses(both, second, [second, 200]), second, 200)).toBe("current")
  })
})
