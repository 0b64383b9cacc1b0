/** `archipelago cluster invite`, `invitations`, `revoke`, `join`, `remove` and `transfer-leader`. */
import { type Command, Option } from 'commander';
import type { Output } from '../../../api/admin.ts';
import { type CliHandlers, type PlacementOptions, placementOf } from '../../../api/host/commands.ts';
import { HOST_DIRECTORY, hostPaths, installation, serviceNodes } from '../../../base/index.ts';
import { table, warn } from '../../../terminal/output.ts';
import { displayTime } from '../../../terminal/times.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { parseDuration } from '../options/durations.ts';
import { removeEach } from '../removals.ts';
import { outputFor } from './handler-output.ts';
import {
  type DiskCacheFlags,
  diskCacheOf,
  diskCacheOptions,
  type GatewayFlags,
  gatewayOf,
  gatewayOptions,
  type ServiceFlags,
  serviceOf,
  serviceOptions,
  zoneOption,
} from './host-setup.ts';
import { addUpgrade } from './upgrade.ts';

export function addMemberCommands(cluster: Command, session: CliSession, handlers: CliHandlers): void {
  addInvitations(cluster, session);
  addJoin(cluster, session, handlers);
  addLeaf<{ force?: true }>(cluster, session, {
    usage: 'remove <node>',
    summary: 'Permanently remove a node from the cluster',
    details:
      'A running node must have no attached clients, and is drained first. To replace a failed node, join ' +
      "the new node first, then remove the failed one. A removed node's name cannot be reused.",
    options: [new Option('--force', 'remove a failed node; the volumes that it owns are recovered as after a crash')],
    examples: ['cluster remove n4', 'cluster remove n2 --force'],
    async run({ args, options, api }) {
      const view = await api('removeNode', { node: args[0]!, query: { force: options.force } });
      warn(view.warnings);
      return { json: view, text: removalText(view) };
    },
  });
  addUpgrade(cluster, session);
  addLeaf(cluster, session, {
    usage: 'transfer-leader <node>',
    summary: 'Transfer Raft leadership to another voter',
    details: 'Volume ownership does not change.',
    examples: ['cluster transfer-leader n2'],
    async run({ args, api }) {
      const view = await api('transferLeader', { body: { to: args[0]! } });
      const text =
        view.from === view.to
          ? `${view.to} is already the leader, term ${view.term}.`
          : `${view.to} is now the leader, term ${view.term}.`;
      return { json: view, text };
    },
  });
}

function addInvitations(cluster: Command, session: CliSession): void {
  addLeaf<{ expires?: string }>(cluster, session, {
    usage: 'invite',
    summary: 'Create a join token for one new node',
    details:
      'The token is single-use and contains a secret: treat it like a password. It does not contain the ' +
      'key of an encrypted store: copy that to the new host first.',
    options: [new Option('--expires <time>', 'token lifetime, such as 30m, up to 7d (default: 1h)')],
    examples: [
      'archipelago cluster invite | archipelago cluster join - --name n4',
      'cluster invite --expires 10m --json',
    ],
    async run({ options, api, asJson }) {
      const expiresMs = options.expires === undefined ? null : parseDuration(options.expires, '--expires');
      const view = await api('invite', { body: { expiresMs } });
      // Standard output has only the token, so that it can be piped.
      if (!asJson) {
        const join = `archipelago cluster join - --name NAME ${joinOptionsHint()}`;
        process.stderr.write(
          `The token is valid for one use, until ${displayTime(view.expiresAt)}. ` +
            `On the new node, pass it on standard input to:\n  ${join}\n\n`,
        );
      }
      return { json: view, text: view.token };
    },
  });
  addLeaf(cluster, session, {
    usage: 'invitations',
    summary: 'List pending invitations',
    examples: ['cluster invitations', 'cluster invitations --json'],
    async run({ api }) {
      const open = await api('listInvitations');
      const rows = open.map(({ id, expiresAt }) => [id, displayTime(expiresAt)]);
      return { json: open, text: open.length === 0 ? 'No pending invitations.' : table(['ID', 'EXPIRES'], rows) };
    },
  });
  addLeaf(cluster, session, {
    usage: 'revoke <id...>',
    summary: 'Revoke an invitation',
    details:
      'Its token becomes invalid. A node that has already joined with it remains a member; ' +
      'use `cluster remove` to remove it.',
    examples: ['cluster revoke 3q2-7wYx01Zk'],
    run: (call) =>
      removeEach(call, async (id) => {
        const view = await call.api('revokeInvitation', { id });
        return { json: view, text: `Revoked invitation ${view.id}.` };
      }),
  });
}

function joinOptionsHint(): string {
  if (serviceNodes(hostPaths()).length === 0) return '--data DIR';
  return installation().kind === 'deb' ? '--listen ADDRESS' : `--listen ADDRESS --data ${HOST_DIRECTORY}`;
}

interface JoinFlags extends PlacementOptions, ServiceFlags, GatewayFlags, DiskCacheFlags {
  name: string;
  data?: string;
  listen?: string;
  dataListen?: string;
  storeDirectory?: string;
  keyFile?: string;
}

function addJoin(cluster: Command, session: CliSession, handlers: CliHandlers): void {
  addLeaf<JoinFlags>(cluster, session, {
    usage: 'join <token>',
    summary: 'Create a node and join it to a cluster with a token',
    details:
      'With the Debian package and without --data, this sets the node up as a systemd service, like `cluster ' +
      'init`, and waits until it is ready. Otherwise it only creates DIR/NAME with an identity and a node.toml; ' +
      'if DIR was created by `up`, the next `up` starts the node. Pass - to read the token from standard ' +
      'input: a token on the command line is visible to all local users.',
    options: [
      new Option(
        '--name <name>',
        'name of the new node; must never have been used in the cluster',
      ).makeOptionMandatory(),
      new Option(
        '--data <dir>',
        'cluster data directory (default: /srv/archipelago-data with the Debian package, otherwise ./archipelago-data)',
      ),
      new Option(
        '--listen <address>',
        'address at which other nodes reach this one: IP, IP:PORT or a multiaddr (default port: 7001); ' +
          'required if they are on other hosts',
      ),
      new Option('--data-listen <address>', "address of the node's data process (default: the next port)"),
      new Option(
        '--store-directory <dir>',
        "path of the cluster's `file` store on this host (default: the same as on the inviting node)",
      ),
      new Option(
        '--key-file <file>',
        'file with a key of the encrypted store on this host (default: the same path as on the inviting node)',
      ),
      ...diskCacheOptions(),
      zoneOption(),
      new Option('--no-voter', 'keep the node a Raft learner, so that it never votes or leads'),
      ...gatewayOptions(),
      ...serviceOptions(),
    ],
    examples: [
      'ssh 10.0.0.1 archipelago cluster invite | archipelago cluster join - --name n2 --listen 10.0.0.2',
      'cluster join - --name n4 --zone rack2 < token',
      'cluster join - --name n4 --data /var/lib/archipelago --listen /ip4/10.0.0.4/tcp/7001',
    ],
    local: true,
    async run({ args, options, asJson }) {
      const { name, data: directory = null, listen = null, dataListen = null, storeDirectory = null } = options;
      const { keyFile } = options;
      const node = { name, directory, listen, dataListen, storeDirectory, keyFile, objects: gatewayOf(options) };
      await handlers.join(
        { token: args[0]!, ...node, diskCache: diskCacheOf(options), ...placementOf(options), ...serviceOf(options) },
        outputFor(asJson),
      );
      return null;
    },
  });
}

function removalText({ node, voters, learners }: Output<'removeNode'>): string {
  const left = learners.length === 0 ? '' : `; learners: ${learners.join(', ')}`;
  const members = [...voters, ...learners];
  if (members.includes(node))
    return `Removed ${node}. The membership change completes as soon as enough of the other nodes are up.`;
  return (
    `Removed ${node}. Voters: ${voters.join(', ')}${left}.\nIts daemon stops automatically; ` +
    'you can then delete its directory.'
  );
}
