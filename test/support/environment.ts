import { existsSync, mkdirSync, readdirSync, symlinkSync } from "node:fs";
import { delimiter, join, resolve } from "node:path";

/** The user's own variables. Use them only for tools that download, such as pip and go. */
export const USER_ENVIRONMENT: Readonly<NodeJS.ProcessEnv> = { ...process.env };

/** Variables that change what Balsa, its libraries or Node do. */
const DROPPED: readonly RegExp[] = [
  /^(BALSA|AWS|GRPC|OTEL)_/,
  /_proxy$/i,
  /COLOR/,
  /^(LANG|LANGUAGE|LC_.*|COLUMNS|LINES|SHELL|ZSH_NAME|DEBUG)$/,
  /^NODE_(OPTIONS|DEBUG|NO_WARNINGS|PENDING_DEPRECATION|TLS_REJECT_UNAUTHORIZED|EXTRA_CA_CERTS)$/,
];

/**
 * Removes the user's settings from `environment`. The empty `folder` replaces the user's folders of
 * settings.
 */
export function isolate(environment: NodeJS.ProcessEnv, folder: string): void {
  for (const name of Object.keys(environment)) {
    if (DROPPED.some((pattern) => pattern.test(name))) delete environment[name];
  }
  Object.assign(environment, {
    PATH: pathWithoutBalsa(environment["PATH"] ?? "", folder),
    // Balsa keeps its contexts in this folder.
    XDG_CONFIG_HOME: folder,
    AWS_CONFIG_FILE: join(folder, "no-aws-config"),
    AWS_SHARED_CREDENTIALS_FILE: join(folder, "no-aws-credentials"),
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: "true",
    TERM: "xterm",
    TZ: "UTC",
  });
}

/**
 * Returns a PATH that finds the Node of this process, no `balsa`, and all other commands as before.
 * A folder with `balsa` cannot just be left out, because after `npm link` it also holds `npm`.
 */
function pathWithoutBalsa(path: string, folder: string): string {
  const linksTo = (name: string, targets: readonly (readonly [string, string])[]): string => {
    const links = join(folder, name);
    mkdirSync(links);
    for (const [command, target] of targets) symlinkSync(target, join(links, command));
    return links;
  };

  const others = path.split(delimiter).map((entry, at) => {
    if (!existsSync(resolve(entry, "balsa"))) return entry;
    const commands = readdirSync(resolve(entry)).filter((command) => command !== "balsa");
    return linksTo(
      `path-${at}`,
      commands.map((command) => [command, resolve(entry, command)]),
    );
  });

  return [linksTo("path-node", [["node", process.execPath]]), ...others].join(delimiter);
}
