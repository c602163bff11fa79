/**
 * Pods of `deploy/kubernetes.yaml` without a Kubernetes: each on a host of its own, with the settings,
 * names, volumes, modes and user that a node would find there, and nothing else that it may write to. The
 * program is that of this checkout, or of the image that `npm run -s image` has built.
 *
 * Needs what `Hosts.ts` needs. Every mount is of the process alone, and gone with it.
 */
import { chmodSync, chownSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import * as Effect from "effect/Effect"
import type { IContainer, IEnvVar, IVolume } from "kubernetes-models/v1"
import type { Hosts } from "../machines/Hosts.ts"
import * as NodeProcess from "../processes/NodeProcess.ts"
import * as Manifest from "./Manifest.ts"

/** What `kubectl create secret generic` was given, by the names of the secrets and of their files. */
export type Secrets = Readonly<Record<string, Readonly<Record<string, Uint8Array>>>>

/** What `kubectl set env` changes; `undefined` takes a variable away. */
export type Changes = Readonly<Record<string, string | undefined>>

export const namespace = "default"

const { metadata: set, spec } = Manifest.ofKind("StatefulSet")
const { replicas, template, volumeClaimTemplates } = spec!
const pod = template.spec!
const { fsGroup, runAsGroup, runAsUser } = pod.securityContext as Record<string, number>
const [container] = pod.containers as [IContainer]

const checkout = join(import.meta.dirname, "../..")
const program = { from: checkout, to: checkout, isReadOnly: true }
/** The root of an image. */
const image = process.env.SEALOG_TEST_IMAGE

export const names = Array.from({ length: replicas! }, (_, ordinal) => `${set!.name}-${ordinal}`)

/** `$(NAME)` is the variable of that name, if it stands further up. */
export const environmentOf = (
  variables: ReadonlyArray<IEnvVar>,
  fields: Readonly<Record<string, string>>
): Readonly<Record<string, string>> => {
  const environment: Record<string, string> = {}
  for (const { name, value = "", valueFrom } of variables) {
    environment[name] =
      valueFrom === undefined
        ? value.replace(/\$\(([\w.-]+)\)/g, (whole, other) => environment[other] ?? whole)
        : fields[valueFrom.fieldRef!.fieldPath]!
  }
  return environment
}

/** A folder as a volume of secrets is: links to files of root, which the group of the pod may read. */
const writeSecrets = (directory: string, { projected }: IVolume, secrets: Secrets) => {
  rmSync(directory, { recursive: true, force: true })
  mkdirSync(join(directory, "..written"), { recursive: true })
  symlinkSync("..written", join(directory, "..data"))
  for (const { secret } of projected!.sources!) {
    const files = secrets[secret!.name!]
    if (files === undefined && secret!.optional !== true) {
      throw new Error(`a pod waits until there is a secret ${secret!.name}`)
    }
    for (const [name, bytes] of Object.entries(files ?? {})) {
      const path = join(directory, "..written", name)
      writeFileSync(path, bytes)
      chownSync(path, 0, fsGroup!)
      chmodSync(path, projected!.defaultMode! | 0o440)
      symlinkSync(join("..data", name), join(directory, name))
    }
  }
}

/** A disk that was empty; its root is the group's. */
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

/** Below `$1`, which is empty: the image or this machine, read-only, with the volumes in their places. */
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
  /** Has the volumes. */
  readonly directory: string
  readonly hosts: Hosts
}

/** The pods by their names, as `sealog-0`. */
export const make = ({ directory, hosts }: Options) => {
  const volumeOf = (name: string, volume: string) => join(directory, name, volume)

  const launch = (name: string, changes: Changes): NodeProcess.Launch => {
    const volumes = container.volumeMounts!.map(({ mountPath, name: volume, readOnly }) => ({
      from: volumeOf(name, volume),
      to: mountPath,
      isReadOnly: readOnly
    }))
    const scratch = volumeOf(name, "scratch")
    mkdirSync(scratch, { recursive: true })
    const fields = { "metadata.name": name, "metadata.namespace": namespace }
    const changed = container.env!.filter((variable) => !(variable.name in changes))
    for (const [variable, value] of Object.entries(changes)) {
      if (value !== undefined) changed.push({ name: variable, value })
    }
    const environment = { ...Manifest.imageEnvironment, ...environmentOf(changed, fields) }
    const user = [`--reuid=${runAsUser}`, `--regid=${runAsGroup}`, `--groups=${fsGroup}`]
    const rights = ["--no-new-privs", "--inh-caps=-all", "--bounding-set=-all"]
    return {
      wrapper: [
        ...hosts.places.get(name)!.wrapper!,
        ...["sh", "-c", sandbox(image ? volumes : [program, ...volumes]), "sh", scratch],
        ...["setpriv", ...user, ...rights],
        ...["env", "-i", ...Object.entries(environment).map((entry) => entry.join("="))],
        // In the place of Node and the program of this checkout, which follow.
        ...(image ? ["sh", "-c", `shift; exec ${Manifest.entrypoint.join(" ")} "$@"`] : [])
      ]
    }
  }

  return {
    volumeOf,
    /** The pod as it is created; returns when its node serves. */
    start: Effect.fnUntraced(function* (name: string, secrets: Secrets, changes: Changes = {}) {
      for (const { metadata } of volumeClaimTemplates!) claim(volumeOf(name, metadata!.name!))
      for (const volume of pod.volumes!) writeSecrets(volumeOf(name, volume.name), volume, secrets)
      const started = yield* NodeProcess.start(container.args!, launch(name, changes))
      return yield* NodeProcess.ready(started)
    }),
    /** `kubectl exec NAME -- sealog …` */
    execute: (name: string, ...line: ReadonlyArray<string>) =>
      Effect.scoped(Effect.flatMap(NodeProcess.start(line, launch(name, {})), ({ end }) => end))
  }
}
