/** Contacts a node of this host and runs the checks specific to that node. */

import { AdminClient, type AdminRequest } from '../../api/client/client.ts';
import type { AssessedCluster } from '../../api/cluster.ts';
import type { DiagnosticsView } from '../../api/diagnostics.ts';
import type { Finding } from '../../api/host/doctor.ts';
import { ArchipelagoError, type Clock, isSystemError } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { AS_NODE_USER, error, remedyOf, sentence, unchecked, warning } from './findings.ts';
import { type HostNode, nodeAt } from './host-nodes.ts';
import type { Remedies } from './remedies.ts';
import { checkSockets } from './socket-checks.ts';

const RESPONSE_TIMEOUT_MS = 10_000;

export interface Contact {
  readonly request: AdminRequest;
  readonly view: AssessedCluster;
  readonly diagnostics: DiagnosticsView | ArchipelagoError;
}

export interface ContactedNode extends HostNode {
  /** Null for an unresponsive node without a readable configuration. */
  readonly name: string | null;
  readonly contact: Contact | ArchipelagoError;
}

export async function contactNode(node: HostNode, clock: Clock): Promise<ContactedNode> {
  const { request } = new AdminClient(node.socket, clock, { timeoutMs: RESPONSE_TIMEOUT_MS });
  const failure = (cause: unknown) => ArchipelagoError.from(cause, `a request to ${node.socket}`);
  const configured = configOf(node)?.name ?? null;
  try {
    const view = await request('clusterStatus');
    const diagnostics = await request('diagnostics').catch(failure);
    const name = configured ?? (await request('identity')).name;
    const located =
      node.config === null && !(diagnostics instanceof ArchipelagoError)
        ? nodeAt(node.socket, diagnostics.configFile)
        : node;
    return { ...located, name, contact: { request, view, diagnostics } };
  } catch (cause) {
    return { ...node, name: configured, contact: failure(cause) };
  }
}

export function configOf({ config }: HostNode): NodeConfig | null {
  return config instanceof ArchipelagoError ? null : config;
}

export function checkHostNode(node: ContactedNode, remedies: Remedies): Finding[] {
  const { contact } = node;
  return [
    ...(contact instanceof ArchipelagoError ? [unreachable(node, contact, remedies)] : []),
    ...checkConfigured(node, remedies),
    ...(configOf(node)?.warnings ?? []).map((text) =>
      warning('node', `In ${node.configFile}, ${text}.`, 'The setting is probably a mistake.', 'Correct the file.'),
    ),
  ];
}

function unreachable({ name, socket }: ContactedNode, cause: ArchipelagoError, remedies: Remedies): Finding {
  if (cause.code === 'forbidden') {
    const remedy =
      `${AS_NODE_USER} To admit other users, set \`group\` in \`[http]\` of ` +
      'node.toml, and add them to that group.';
    return error(
      'sockets',
      `This user has no permission for the admin socket ${socket}.`,
      'No command of this user can reach the node.',
      remedy,
    );
  }
  const [subject, node] = name === null ? ['The node', 'NODE'] : [`Node ${name}`, name];
  if (cause.code === 'unavailable') {
    const remedy = `Start it: ${remedies.start(node)}. If it stops again, read ${remedies.log(node)}.`;
    return error(
      'node',
      `${subject} is down: nothing listens on ${socket}.`,
      'It serves no clients and does not vote.',
      remedy,
    );
  }
  const remedy = `Read ${remedies.log(node)}. If the node is stuck, restart it: ${remedies.restart(node)}.`;
  return error(
    'node',
    `${subject} is unresponsive: ${cause.message}.`,
    'Its control process is paused, overloaded or waiting for its disk.',
    remedy,
  );
}

function checkConfigured({ config, socket, contact }: ContactedNode, remedies: Remedies): Finding[] {
  const subject = `The sockets and the store of the node at ${socket}`;
  if (config === null)
    return [
      unchecked(
        'node',
        subject,
        'Its node.toml was not found or is closed to this user.',
        `Name it with --config. ${AS_NODE_USER}`,
      ),
    ];
  if (config instanceof ArchipelagoError) {
    if (isSystemError(config.cause, 'EACCES'))
      return [unchecked('node', subject, sentence(config.message), AS_NODE_USER)];
    const reason = 'The node cannot start, and its sockets and store cannot be checked.';
    return [
      error(
        'node',
        `The configuration does not load: ${config.message}.`,
        reason,
        remedyOf(config, 'Correct the file.'),
      ),
    ];
  }
  try {
    return checkSockets(config, !(contact instanceof ArchipelagoError), remedies);
  } catch (cause) {
    const failure = ArchipelagoError.from(cause, 'reading permissions');
    return [
      unchecked(
        'sockets',
        `The sockets of node ${config.name}`,
        sentence(failure.message),
        remedyOf(failure, AS_NODE_USER),
      ),
    ];
  }
}
