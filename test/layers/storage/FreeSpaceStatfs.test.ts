/** SPEC §8: free space is counted in the file system's own unit, whatever block size Node.js reports. */
import { statfsSync } from "node:fs"
import { tmpdir } from "node:os"
import { describe, expect, it } from "vitest"
import * as FreeSpaceStatfs from "../../../src/layers/storage/FreeSpaceStatfs.ts"

/** virtiofs reports a preferred block size of 1 MiB, but counts blocks of 4 KiB. */
const large = { bavail: 1000, bsize: 256 * 4096 }

const neverAsked = () => expect.unreachable("Node.js has told the unit")

describe("the measured free space of a disk", () => {
  it("is computed from the fragment size (frsize) of statfs, not from the preferred block size (bsize)", () => {
    const statfs = () => ({ ...large, frsize: 4096 })
    expect(FreeSpaceStatfs.reader("/", { statfs, unitOf: neverAsked })()).toBe(4096 * 1000)
  })

  it("uses the block size from `stat`, read once, if Node.js reports no frsize", () => {
    let callCount = 0
    const unitOf = () => {
      callCount += 1
      return 512
    }
    const read = FreeSpaceStatfs.reader("/", { statfs: () => large, unitOf })
    expect([read(), read(), callCount]).toEqual([512_000, 512_000, 1])
  })

  it("assumes blocks of at most 4,096 bytes if the block size is unknown", () => {
    const unitOf = () => undefined
    expect(FreeSpaceStatfs.reader("/", { statfs: () => large, unitOf })()).toBe(4096 * 1000)
    const small = () => ({ bavail: 10, bsize: 1024 })
    expect(FreeSpaceStatfs.reader("/", { statfs: small, unitOf })()).toBe(10_240)
  })

  it("assumes blocks of 4,096 bytes if the `stat` command fails", () => {
    expect(FreeSpaceStatfs.reader("/no/such/path", { statfs: () => large })()).toBe(4096 * 1000)
  })

  it("is 0 if statfs fails", () => {
    const statfs = () => {
      throw new Error("ENOENT")
    }
    expect(FreeSpaceStatfs.reader("/", { statfs, unitOf: neverAsked })()).toBe(0)
  })

  it.each([
    ["ENOENT", 4096],
    ["EIO", 0]
  ])(
    "is, if statfs first reports 4096 bytes and then fails with %s, taken to be %d bytes",
    (code, bytes) => {
      const readings = [{ bavail: 1, bsize: 4096, frsize: 4096 }]
      const statfs = () => {
        if (readings.length === 0) throw Object.assign(new Error(code), { code })
        return readings.pop()!
      }
      const read = FreeSpaceStatfs.reader("/", { statfs, unitOf: neverAsked })
      expect([read(), read()]).toEqual([4096, bytes])
    }
  )

  it("is about the same on a real disk whether the block size comes from the `stat` command or from Node.js", () => {
    // Omit the field, as Node.js 22 does.
    const statfs = (path: string) => {
      const { bavail, bsize } = statfsSync(path)
      return { bavail, bsize }
    }
    const free = FreeSpaceStatfs.reader(tmpdir())()
    // Other processes write to this disk too.
    expect(FreeSpaceStatfs.reader(tmpdir(), { statfs })() / free).toBeCloseTo(1, 1)
  })
})
