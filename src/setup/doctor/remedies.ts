/** Builds the commands in remedies, adapted to the installation and to how the nodes are run. Each is in backquotes. */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { HOST_DIRECTORY, type Installation } from '../../base/index.ts';
import { quoted } from '../../terminal/text.ts';

export interface Remedies {
  command(args: string): string;
  start(node: string): string;
  restart(node: string): string;
  restartWithFront(node: string): string;
  log(node: string): string;
  /** Returns a whole sentence. */
  raiseFileLimit(node: string): string;
}

/**
 * `configFile` is that of a node of this host, if one is known. `services` lists the nodes that systemd runs here.
 * Nodes on other hosts are assumed to run the same way.
 */
export function remediesFor(
  kind: Installation['kind'],
  configFile: string | null,
  services: readonly string[],
): Remedies {
  const command = (args: string) => `\`${kind === 'checkout' ? 'npx ' : ''}archipelago ${args}\``;
  const directory = configFile === null ? HOST_DIRECTORY : dirname(dirname(configFile));
  if (services.length > 0 && directory === HOST_DIRECTORY) return underSystemd(command);
  const isFromUp = configFile !== null && existsSync(join(directory, 'archipelago.json'));
  const data = `--data ${quoted(directory)}`;
  const fileOf = (node: string) =>
    configFile !== null && basename(dirname(configFile)) === node ? quoted(configFile) : 'FILE';
  const start = (node: string) => command(isFromUp ? `up --detach ${data}` : `node start --config ${fileOf(node)}`);
  const restart = (node: string) => `${isFromUp ? command(`down ${data}`) : 'SIGTERM'}, then ${start(node)}`;
  return {
    command,
    start,
    restart,
    restartWithFront: restart,
    log: (node) =>
      isFromUp ? `\`tail ${quoted(join(directory, node, 'node.log'))}\`` : `the standard error of node ${node}`,
    raiseFileLimit: (node) =>
      'Raise the hard limit (`ulimit -Hn`) where the node and its front are started, and restart both: ' +
      `${restart(node)}.`,
  };
}

function underSystemd(command: Remedies['command']): Remedies {
  const restartWithFront = (node: string) =>
    `\`systemctl restart archipelago-front@${node}\`, which closes its NBD connections`;
  return {
    command,
    start: (node) => `\`systemctl start archipelago@${node}\``,
    restart: (node) => `\`systemctl restart archipelago@${node}\``,
    restartWithFront,
    log: (node) => `\`journalctl -u archipelago@${node} -u archipelago-front@${node}\``,
    raiseFileLimit: (node) =>
      `Set \`LimitNOFILE=1048576\` with \`systemctl edit archipelago-front@${node} archipelago@${node}\`. ` +
      `Move the node's guests away, then run ${restartWithFront(node)}.`,
  };
}
