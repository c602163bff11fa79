/**
 * The environment variables that make common programs load or run code, directly or through a configuration
 * file. Permission to write a key must not become permission to run code. No such list can be complete.
 * Proof: `test/layers/command/run/Variables.test.ts`.
 */

/** `*` stands for any text. */
const families: Readonly<Record<string, string>> = {
  system:
    "PATH LD_* DYLD_* LDR_* _RLD* LIBPATH SHLIB_PATH GCONV_PATH GLIBC_TUNABLES LOCPATH NLSPATH",
  shells: "ENV BASH* SHELL SHELLOPTS IFS CDPATH FPATH ZDOTDIR PS0 PS1 PS2 PS3 PS4 PROMPT_COMMAND",
  windows: "COMSPEC PATHEXT PSMODULEPATH",
  configuration: "HOME XDG_* KUBECONFIG AWS_CONFIG_FILE AWS_SHARED_CREDENTIALS_FILE DOCKER_CONFIG",
  programs: "EDITOR VISUAL *PAGER BROWSER *ASKPASS LESS LESSOPEN LESSCLOSE VIMINIT EXINIT",
  tools: "TAR_OPTIONS ZIPOPT RSYNC_RSH RSYNC_CONNECT_PROG TF_CLI_* CURL_HOME WGETRC",
  git: "GIT_CONFIG* GIT_SSH GIT_*COMMAND GIT_EXEC_PATH GIT_EXTERNAL_DIFF GIT_*EDITOR GIT_*DIR",
  libraries: "OPENSSL_* KRB5_CONFIG SASL_PATH GTK_* GIO_* QT_*PATH ODBCINI ODBCSYSINI",
  node: "NODE_OPTIONS NODE_PATH NODE_REPL_EXTERNAL_MODULE NODE_COMPILE_CACHE ELECTRON_RUN_AS_NODE",
  javascript: "NPM_CONFIG_* PNPM_* YARN_* COREPACK_* BUN_* DENO_* TS_NODE_* ESBUILD_BINARY_PATH",
  python: "PYTHON* PIP_* UV_*INDEX* UV_PYTHON* PYTEST_* VIRTUAL_ENV GUNICORN_CMD_ARGS",
  java: "*JAVA_OPTIONS JAVA_* JVM_OPTS CLASSPATH MAVEN_OPTS GRADLE_OPTS CATALINA_OPTS",
  ruby: "RUBYOPT RUBYLIB RUBYPATH RUBYGEMS_GEMDEPS GEM_HOME GEM_PATH BUNDLE_GEMFILE BUNDLE_PATH",
  scripts:
    "PERL* PHPRC PHP_INI_SCAN_DIR LUA_* TCLLIBPATH R_PROFILE* R_ENVIRON* R_LIBS* JULIA_*PATH",
  erlang: "ERL_*FLAGS ERL_LIBS ELIXIR_ERL_OPTIONS",
  dotnet: "DOTNET_STARTUP_HOOKS DOTNET_ADDITIONAL_DEPS DOTNET_ROOT* CORECLR_* COR_* COMPLUS_*",
  builds: "CC CXX *MAKEFLAGS MAKEFILES GOFLAGS GOROOT GOPROXY RUSTC* RUSTFLAGS CARGO_*_RUNNER",
  sealog: "SEALOG_* _SEALOG_*"
}

// Ignore case, as npm and Windows do.
const pattern = new RegExp(
  `^(${Object.values(families).join(" ").replaceAll(" ", "|").replaceAll("*", ".*")})$`,
  "i"
)

/** Common settings that match a family, but name no code, path or address. */
const harmless: ReadonlySet<string> = new Set(
  `PYTHONUNBUFFERED PYTHONDONTWRITEBYTECODE PYTHONFAULTHANDLER PYTHONHASHSEED PYTHONIOENCODING PYTHONUTF8
  PIP_NO_CACHE_DIR PIP_DISABLE_PIP_VERSION_CHECK PIP_DEFAULT_TIMEOUT PIP_ROOT_USER_ACTION
  NPM_CONFIG_LOGLEVEL NPM_CONFIG_FUND NPM_CONFIG_UPDATE_NOTIFIER DENO_NO_UPDATE_CHECK`.split(/\s+/)
)

export const has = (name: string): boolean =>
  pattern.test(name) && !harmless.has(name.toUpperCase())
