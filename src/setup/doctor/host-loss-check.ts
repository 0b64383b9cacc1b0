/** Checks whether the quorum survives the loss of any one host. */
import type { NodeView } from '../../api/cluster.ts';
import type { DiagnosticsView } from '../../api/diagnostics.ts';
import type { Finding } from '../../api/host/doctor.ts';
import { majorityZone } from '../../api/zones.ts';
import { note, warning } from './findings.ts';
import type { Remedies } from './remedies.ts';

const LOOPBACK = /^(127\.[\d.]+|::1|localhost)$/;

/** Nodes share a host if they have the same IP addresses or DNS names, or are both among the `local` nodes. */
export function checkHostLoss(
  nodes: readonly Pick<NodeView, 'name' | 'role'>[],
  members: DiagnosticsView['members'] | undefined,
  local: readonly string[],
  remedies: Pick<Remedies, 'command'>,
): Finding[] {
  const addresses = new Map(members?.map((member) => [member.name, member.addresses]));
  const hostOf = (name: string) => {
    const hosts = (addresses.get(name) ?? []).map((multiaddr) => multiaddr.split('/')[2] ?? '');
    const external = new Set(hosts.filter((host) => !LOOPBACK.test(host)));
    return hosts.length === 0 ? `node ${name}` : [...external].sort().join();
  };
  const here = new Set(local.map(hostOf));
  const placed = nodes.map((node) => ({
    ...node,
    zone: here.has(hostOf(node.name)) ? 'this host' : hostOf(node.name),
  }));
  const remedy = `Run nodes that may vote on at least three hosts; ${remedies.command('cluster invite')} adds one.`;
  // A single host is a deliberate choice, as for `archipelago up`, and no other host depends on it.
  if (new Set(placed.map(({ zone }) => zone)).size === 1)
    return [note('hosts', 'All nodes run on one host.', 'The loss of that host ends the quorum.', remedy)];
  const crowded = majorityZone(placed);
  if (crowded === null) return [];
  const voters = placed.filter(({ role, zone }) => role === 'voter' && zone === crowded.zone).map(({ name }) => name);
  // Without the addresses, all nodes may still be on one host.
  return [
    (members === undefined ? note : warning)(
      'hosts',
      `The loss of the host of ${voters.join(', ')} ends the quorum: it has ${crowded.votes} of ${crowded.all} votes.`,
      'Its volumes and guests could not fail over, and no volume could be created or changed.',
      `${remedy} Give nodes that share a host the same \`zone\`, so that the votes spread.`,
    ),
  ];
}
