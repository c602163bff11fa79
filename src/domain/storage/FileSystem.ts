/**
 * Recognizes file systems that are known not to make a commit durable (SPEC §17).
 *
 * The check uses the file system's type and mount options. It refuses a mount that ignores syncs. The check
 * also refuses a network file system, because LMDB maps the database file into memory and two hosts cannot
 * share that memory.
 *
 * An in-memory file system is allowed: tests need one, and an operator who chooses one knows the risk.
 *
 * The check cannot detect a disk that lies about its cache, or a FUSE file system whose `fsync` does nothing.
 * Proof: `FileSystem.test.ts`.
 */

/** The `statfs` types of network file systems, from the kernel's `magic.h`. */
const networkTypes: ReadonlyMap<number, string> = new Map([
  [0x6969, "NFS"],
  [0x517b, "SMB"],
  [0xff534d42, "CIFS"],
  [0xfe534d42, "SMB2"],
  [0x5346414f, "AFS"],
  [0x73757245, "Coda"],
  [0x564c, "NCP"],
  // WSL 2 mounts Windows drives with 9P.
  [0x01021997, "9P"]
])

/** The mount type of a Windows drive under WSL 1. Such a drive can be recognized only by this name. */
const windowsDrive = "drvfs"

/**
 * A mount option that only the gVisor sandbox sets. gVisor reports local disks as 9P, a network file system.
 * A 9P mount with this option is therefore local, and is allowed.
 */
const passThroughOption = "rfdno="

/**
 * Mount options that make `fsync` unreliable. `volatile` makes overlayfs ignore syncs, and the `barrier`
 * options skip flushing the disk's cache.
 */
const unsafeOptions: ReadonlySet<string> = new Set([
  ...["volatile", "fsync=volatile"],
  ...["nobarrier", "barrier=0"]
])

/** One line of `/proc/self/mountinfo`. */
export interface Mount {
  readonly mountPoint: string
  readonly type: string
  readonly options: ReadonlyArray<string>
}

/** Returns a short reason to refuse the file system, or `undefined` if it has no known problem. */
export function problemOf(fileSystem: {
  readonly type: number
  readonly mount: Mount | undefined
}): string | undefined {
  // Node.js returns the type as a signed number on some platforms.
  const network = networkTypes.get(fileSystem.type >>> 0)
  const { mount } = fileSystem
  const isPassThrough = mount?.options.some((option) => option.startsWith(passThroughOption))
  if (network !== undefined && !isPassThrough) return `${network} is a network file system`
  if (mount?.type === windowsDrive) return "it is a Windows drive"
  const unsafeOption = mount?.options.find((option) => unsafeOptions.has(option))
  return unsafeOption === undefined
    ? undefined
    : `it is mounted with ${unsafeOption}, which ignores syncs`
}

/**
 * Returns the mount that contains `path`. The path must be absolute, with symbolic links resolved. If two
 * mounts have the same mount point, the later mount wins.
 */
export function mountOf(mountInfo: string, path: string): Mount | undefined {
  let innermost: Mount | undefined
  for (const line of mountInfo.split("\n")) {
    const mount = parse(line)
    if (mount === undefined || !contains(mount.mountPoint, path)) continue
    if (innermost === undefined || mount.mountPoint.length >= innermost.mountPoint.length)
      innermost = mount
  }
  return innermost
}

/** Parses a line such as `36 35 98:0 /root /mnt rw,noatime master:1 - ext4 /dev/sda1 rw,barrier=0`. */
function parse(line: string): Mount | undefined {
  const [before, after] = line.split(" - ")
  const mountPoint = before?.split(" ")[4]
  const ownOptions = before?.split(" ")[5]
  const [type, , superOptions = ""] = after?.split(" ") ?? []
  if (mountPoint === undefined || ownOptions === undefined || type === undefined) return undefined
  const options = [...ownOptions.split(","), ...superOptions.split(",")]
  return { mountPoint: unescape(mountPoint), type, options }
}

/** `mountinfo` writes spaces, tabs, newlines and backslashes as octal escapes. */
const unescape = (text: string): string =>
  text.replace(/\\([0-7]{3})/g, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 8))
  )

const contains = (mountPoint: string, path: string): boolean =>
  mountPoint === "/" || path === mountPoint || path.startsWith(`${mountPoint}/`)
