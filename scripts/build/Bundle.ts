/**
 * Bundles programs and all their imports, `effect` included, into a few files. Loading a thousand modules
 * costs a second of CPU at start-up, whereas loading the bundle costs a fifth of a second.
 *
 * Native modules stay external. The build and the tests both bundle here, so tests run what is published.
 */
import { dirname, isAbsolute } from "node:path"
import { pathToFileURL } from "node:url"
import { type OutputChunk, type Plugin, rolldown } from "rolldown"

export interface Options {
  /** Maps each output name in `directory`, without an extension, to its source file. */
  readonly programs: Readonly<Record<string, string>>
  readonly directory: string
  /** Whether `import.meta` refers to the source file, as the repository's own programs expect. */
  readonly isInPlace?: boolean
  /** The checkout. If it is set, the output is the same wherever the checkout and its packages are. */
  readonly root?: string
}

/** The paths of modules can affect the bundler's output. These options keep every path below `root`. */
const relativeTo = (root: string | undefined) =>
  root === undefined ? {} : { cwd: root, resolve: { symlinks: false } }

/** Writes the bundles, and returns the path of every module in them. */
export async function write(options: Options): Promise<ReadonlyArray<string>> {
  const bundle = await rolldown({
    ...relativeTo(options.root),
    input: { ...options.programs },
    platform: "node",
    external: [/^node:/, "koffi", "lmdb"],
    plugins: options.isInPlace === true ? [sourcePlaces] : []
  })
  const { output } = await bundle.write({
    dir: options.directory,
    format: "esm",
    entryFileNames: "[name].js",
    chunkFileNames: "[name]-[hash].js",
    // Each file costs time at the start, so all that a lone program always loads goes into one file.
    ...(Object.keys(options.programs).length === 1 && {
      codeSplitting: { groups: [{ name: "start", tags: ["$initial"] }] }
    })
  })
  await bundle.close()
  const chunks = output.filter((part): part is OutputChunk => part.type === "chunk")
  return [...new Set(chunks.flatMap(({ moduleIds }) => moduleIds))]
}

/**
 * Writes the entry points of the library, with source maps. All packages stay external. A module that several
 * entry points import goes into a shared chunk, so that each class exists only once.
 */
export async function writeLibrary({ directory, programs, root }: Options): Promise<void> {
  const bundle = await rolldown({
    ...relativeTo(root),
    input: { ...programs },
    platform: "node",
    external: (id) => !id.startsWith(".") && !isAbsolute(id)
  })
  await bundle.write({
    dir: directory,
    format: "esm",
    sourcemap: true,
    comments: { legal: true, annotation: true, jsdoc: false },
    entryFileNames: "[name].js",
    chunkFileNames: "library/[name]-[hash].js"
  })
  await bundle.close()
}

const sourcePlaces: Plugin = {
  name: "source places",
  transform: {
    filter: { code: "import.meta.", id: /^(?!.*node_modules).*\.ts$/ },
    handler: (code, id) =>
      code
        .replaceAll("import.meta.dirname", JSON.stringify(dirname(id)))
        .replaceAll("import.meta.filename", JSON.stringify(id))
        .replaceAll("import.meta.url", JSON.stringify(pathToFileURL(id).href))
  }
}
