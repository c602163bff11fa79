/**
 * Runs the pods of a manifest in `deploy` without Kubernetes. Each pod has its own host, with the
 * settings, names, volumes, modes and user that the manifest specifies, and can write nowhere else. The
 * program comes from this checkout, or from the image that `npm run -s verify -- image` has built.
 *
 * Has the same requirements as `Hosts.ts`. Every mount is private to the process and disappears with it.
 */
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  symlinkSync,
  unlinkSync,
  writeFileSync
} from "node:fs"
import { basename, join } from "node:path"
import * as Effect from "effect/Effect"
import type { IContainer, IEnvVar, IPodSpec, IVolume } from "kubernetes-models/v1"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import type { Hosts } from "../machines/Hosts.ts"
import * as Manifest from "./Manifest.ts"

/** The input of `kubectl create secret generic`, by secret name and file name. */
export type Secrets = Readonly<Record<string, Readonly<Record<string, Uint8Array>>>>

/** The changes of `kubectl set env`. `undefined` removes a variable. */
export type Changes = Readonly<Record<string, string | undefined>>

export const namespace = "default"

const { metadata: set, spec } = Manifest.ofKind("StatefulSet")
const { replicas, template, volumeClaimTemplates } = spec!
/** Every manifest has the same user. */
const { fsGroup, runAsGroup, runAsUser } = template.spec!.securityContext as Record<string, number>

const checkout = join(import.meta.dirname, "../..")
const program = { from: checkout, to: checkout, isReadOnly: true }
/** The root directory of an image, if the tests should use one. */
const image = process.env.SEALOG_TEST_IMAGE

export const names = Array.from({ length: replicas! }, (_, ordinal) => `${set!.name}-${ordinal}`)

/** Resolves a container's variables. `$(NAME)` expands to a variable that is defined earlier. */
export const environmentOf = (
  variables: ReadonlyArray<IEnvVar>,
  fields: Readonly<Record<string, string>>,
  secrets: Secrets = {}
): Readonly<Record<string, string>> => {
  const environment: Record<string, string> = {}
  for (const { name, value = "", valueFrom } of variables) {
    const { fieldRef, secretKeyRef: secret } = valueFrom ?? {}
    if (fieldRef) environment[name] = fields[fieldRef.fieldPath]!
    else if (secret) environment[name] = Buffer.from(secrets[secret.name!]![secret.key]!).toString()
    else
      environment[name] = value.replace(
        /\$\(([\w.-]+)\)/g,
        (whole, other) => environment[other] ?? whole
      )
  }
  return environment
}

/**
 * Lays out a folder like a secret volume: links to root-owned files that the pod's group may read. A running
 * pod sees all files change at once.
 */
const writeSecrets = (directory: string, { projected }: IVolume, secrets: Secrets) => {
  mkdirSync(directory, { recursive: true })
  const written = mkdtempSync(join(directory, "..written-"))
  chmodSync(written, 0o755)
  for (const { secret } of projected!.sources!) {
    const files = secrets[secret!.name!]
    if (files === undefined && secret!.optional !== true) {
      throw new Error(`a pod waits until there is a secret ${secret!.name}`)
    }
    for (const [name, bytes] of Object.entries(files ?? {})) {
      const path = join(written, name)
      writeFileSync(path, bytes)
      chownSync(path, 0, fsGroup!)
      chmodSync(path, projected!.defaultMode! | 0o440)
    }
  }
  symlinkSync(basename(written), join(directory, "..next"))
  renameSync(join(directory, "..next"), join(directory, "..data"))
  const linked = readdirSync(directory).filter((name) => !name.startsWith(".."))
  const wanted = readdirSync(written)
  for (const name of linked) if (!wanted.includes(name)) unlinkSync(join(directory, name))
  for (const name of wanted) {
    if (!linked.includes(name)) symlinkSync(join("..data", name), join(directory, name))
  }
}

/** Creates a volume like a newly claimed disk, whose root belongs to the pod's group. */
const claim = (directory: string) => {
  mkdirSync(directory, { recursive: true })
  chownSync(directory, 0, fsGroup!)
  chmodSync(directory, 0o2775)
}

interface Bind {
  readonly from: string
  readonly to: string
  readonly isReadOnly?: boolean | undefined
}

/** A script that mounts the image, or this machine, read-only under the empty `$1`, and adds the volumes. */
const sandbox = (binds: ReadonlyArray<Bind>) => `
set -e
mount -t tmpfs -o mode=755 tmpfs "$1"
cd "$1"; shift
mkdir upper work root
mount -t overlay -o lowerdir=${image ?? "/"},upperdir=upper,workdir=work overlay root
${binds.map(({ to }) => `mkdir -p "root${to}"`).join("\n")}
touch root/etc/hosts
mount -o remount,ro root
for path in /dev /proc /etc/hosts; do mount --bind $path root$path; done
${binds
  .map(
    ({ from, isReadOnly, to }) => `mount -o bind,${isReadOnly ? "ro" : "rw"} "${from}" "root${to}"`
  )
  .join("\n")}
exec chroot root "$@"`

export interface Options {
  /** The directory that holds the volumes. */
  readonly directory: string
  readonly hosts: Hosts
  /** The default is the pod of `deploy/kubernetes.yaml`. */
  readonly pod?: IPodSpec
}

/** Controls the pods by name, such as `sealog-0`. */
export const make = ({ directory, hosts, pod = template.spec! }: Options) => {
  const [container] = pod.containers as [IContainer]
  const secretsByPod = new Map<string, Secrets>()
  const volumeOf = (name: string, volume: string) => join(directory, name, volume)

  const launch = (
    name: string,
    changes: Changes,
    { env, volumeMounts }: IContainer = container
  ): NodeProcess.Launch => {
    const volumes = volumeMounts!.map(({ mountPath, name: volume, readOnly }) => ({
      from: volumeOf(name, volume),
      to: mountPath,
      isReadOnly: readOnly
    }))
    const scratch = volumeOf(name, "scratch")
    mkdirSync(scratch, { recursive: true })
    const fields = { "metadata.name": name, "metadata.namespace": namespace }
    const changed = env!.filter((variable) => !(variable.name in changes))
    for (const [variable, value] of Object.entries(changes)) {
      if (value !== undefined) changed.push({ name: variable, value })
    }
    const environment = {
      ...Manifest.imageEnvironment,
      ...environmentOf(changed, fields, secretsByPod.get(name))
    }
    const user = [`--reuid=${runAsUser}`, `--regid=${runAsGroup}`, `--groups=${fsGroup}`]
    const rights = ["--no-new-privs", "--inh-caps=-all", "--bounding-set=-all"]
    return {
      wrapper: [
        ...hosts.places.get(name)!.wrapper!,
        ...["sh", "-c", sandbox(image ? volumes : [program, ...volumes]), "sh", scratch],
        ...["setpriv", ...user, ...rights],
        ...["env", "-i", ...Object.entries(environment).map((entry) => entry.join("="))],
        // Run the image's entry point instead of this checkout's Node and program, which follow.
        ...(image ? ["sh", "-c", `shift; exec ${Manifest.entrypoint.join(" ")} "$@"`] : [])
      ]
    }
  }

  /** Creates the pod's volumes, or updates its secrets. */
  const provision = (name: string, secrets: Secrets): void => {
    for (const { metadata } of volumeClaimTemplates!) claim(volumeOf(name, metadata!.name!))
    for (const volume of pod.volumes!) {
      if (volume.projected) writeSecrets(volumeOf(name, volume.name), volume, secrets)
      else claim(volumeOf(name, volume.name))
    }
    secretsByPod.set(name, secrets)
  }

  /** Creates the pod, and starts its container. */
  const create = Effect.fnUntraced(function* (
    name: string,
    secrets: Secrets,
    changes: Changes = {}
  ) {
    provision(name, secrets)
    return yield* NodeProcess.start(container.args!, launch(name, changes))
  })

  return {
    volumeOf,
    provision,
    create,
    /** Runs a `kubectl exec` line of the manual. A redirected file is in `directory`, and passes a pipe. */
    executeLine: (line: string) => {
      const [, stdinFlag, name, words, arrow, file] =
        /^kubectl exec (-i )?(\S+) -- sealog (.+?)(?: ([<>]) (\S+))?$/.exec(line)!
      const idle = Manifest.ofKind("Pod")
      const { wrapper } =
        name === idle.metadata!.name
          ? launch(names[0]!, {}, idle.spec!.containers[0])
          : launch(name!, {})
      const input = arrow === "<" && stdinFlag !== undefined ? `cat ${file} |` : ""
      const output = arrow === ">" ? `| cat > ${file}` : ""
      const shell = ["bash", "-o", "pipefail", "-c", `cd "$0"; ${input} "$@" ${output}`, directory]
      const started = NodeProcess.start(words!.split(" "), { wrapper: [...shell, ...wrapper!] })
      return Effect.scoped(Effect.flatMap(started, ({ end }) => end))
    },
    /** Creates the pod and waits until its node serves. */
    start: (...given: Parameters<typeof create>) =>
      Effect.flatMap(create(...given), (started) => NodeProcess.ready(started)),
    /** `kubectl exec NAME -- sealog …` */
    execute: (name: string, ...line: ReadonlyArray<string>) =>
      Effect.scoped(Effect.flatMap(NodeProcess.start(line, launch(name, {})), ({ end }) => end))
  }
}
