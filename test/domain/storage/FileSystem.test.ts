/** SPEC §17: file systems and mounts on which a commit may not be durable. */
import { describe, expect, it } from "vitest"
import * as FileSystem from "../../../src/domain/storage/FileSystem.ts"

const ext4 = 0xef53
const overlay = 0x794c7630
const tmpfs = 0x01021994

const mount = (options: string): FileSystem.Mount => ({
  mountPoint: "/data",
  type: "any",
  options: options.split(",")
})

describe("the check of a data directory's file system (SPEC §17)", () => {
  it.each([
    ["NFS", 0x6969],
    ["SMB", 0x517b],
    ["CIFS", 0xff534d42],
    ["CIFS", 0xff534d42 | 0],
    ["SMB2", 0xfe534d42],
    ["AFS", 0x5346414f],
    ["Coda", 0x73757245],
    ["NCP", 0x564c],
    ["9P", 0x01021997]
  ])(
    "refuses the network file system %s (type %i), whatever its mount options are",
    (name, type) => {
      expect(FileSystem.problemOf({ type, mount: undefined })).toContain(name)
      expect(FileSystem.problemOf({ type, mount: mount("rw,sync") })).toContain(name)
    }
  )

  it.each(["volatile", "fsync=volatile", "nobarrier", "barrier=0"])(
    "refuses a mount with an option that makes fsync unreliable: %s",
    (option) => {
      const problem = FileSystem.problemOf({ type: overlay, mount: mount(`rw,${option},relatime`) })
      expect(problem).toContain(option)
    }
  )

  /** How WSL 2, WSL 1 and gVisor mount the host's file systems. */
  const [wsl2, wsl1, gvisor] = [
    "1 2 0:5 / /data rw,noatime - 9p C:\\134 rw,aname=drvfs;path=C:\\;uid=1000,mmap,trans=fd,rfd=8,wfd=8",
    "1 2 0:5 / /data rw,noatime - drvfs C: rw",
    "1 2 0:5 / /data rw - 9p none rw,trans=fd,rfdno=9,wfdno=9,aname=/data,cache=remote_revalidating"
  ].map((line) => FileSystem.mountOf(line, "/data"))
  const plan9 = 0x01021997

  it("refuses a Windows drive under WSL 1 or WSL 2", () => {
    expect(FileSystem.problemOf({ type: plan9, mount: wsl2 })).toContain("9P is a network file")
    expect(FileSystem.problemOf({ type: 0, mount: wsl1 })).toContain("a Windows drive")
  })

  it("accepts local files that gVisor presents as the network file system 9P", () => {
    expect(FileSystem.problemOf({ type: plan9, mount: gvisor })).toBeUndefined()
  })

  it.each([ext4, overlay, tmpfs, 0])(
    "accepts a local file system with safe mount options: statfs type %i",
    (type) => {
      expect(FileSystem.problemOf({ type, mount: undefined })).toBeUndefined()
      expect(
        FileSystem.problemOf({ type, mount: mount("rw,relatime,barrier=1,fsync=strict") })
      ).toBeUndefined()
      const workdir = mount("rw,upperdir=/volatile,workdir=/nobarrier")
      expect(FileSystem.problemOf({ type, mount: workdir })).toBeUndefined()
    }
  )
})

describe("looking up a path in the mount table", () => {
  // Two lines come from proc(5) and one from a container. One mount hides another.
  const mountInfo = [
    "22 1 98:0 / / rw,noatime shared:1 - ext4 /dev/sda1 rw,errors=remount-ro",
    "36 22 98:1 /mnt1 /mnt/data rw,noatime master:1 - ext3 /dev/root rw,errors=continue",
    "37 36 0:44 / /mnt/data/with\\040blank rw - overlay overlay rw,lowerdir=/l,volatile",
    "38 22 0:45 / /mnt/over rw - tmpfs none rw",
    "39 38 0:46 / /mnt/over rw - xfs /dev/sdb rw,nobarrier",
    "not a mount",
    ""
  ].join("\n")
  const of = (path: string) => {
    const matchingMount = FileSystem.mountOf(mountInfo, path)
    return matchingMount === undefined ? undefined : [matchingMount.mountPoint, matchingMount.type]
  }

  it.each([
    ["/", "/", "ext4"],
    ["/mnt", "/", "ext4"],
    ["/mnt/database", "/", "ext4"],
    ["/mnt/data", "/mnt/data", "ext3"],
    ["/mnt/data/node", "/mnt/data", "ext3"],
    ["/mnt/data/with blank/node", "/mnt/data/with blank", "overlay"],
    ["/mnt/over/node", "/mnt/over", "xfs"]
  ])(
    "resolves the path %s to the mount point %s and the file system type %s",
    (path, mountPoint, type) => {
      expect(of(path)).toEqual([mountPoint, type])
    }
  )

  it("returns the options of both the mount and its file system", () => {
    const { options } = FileSystem.mountOf(mountInfo, "/mnt/data/with blank")!
    expect(options).toEqual(["rw", "rw", "lowerdir=/l", "volatile"])
  })

  it("returns undefined if the mount table is empty", () => {
    expect(FileSystem.mountOf("", "/data")).toBeUndefined()
  })
})
