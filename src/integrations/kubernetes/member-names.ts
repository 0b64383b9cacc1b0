/**
 * The names of the members that the Helm chart runs: `STEM-k8s-RANDOM`. The cluster never accepts a name twice, but
 * clouds reuse host names. The *stem* is the host's name, shortened if necessary, so a name alone identifies its host
 * and shows that the chart manages the member.
 */
import { createHash, randomBytes } from 'node:crypto';

const NAME = /^(.+)-k8s-[0-9a-f]{8}$/;
/** A node name has up to 63 characters. */
const MAX_STEM_LENGTH = 50;
const HASH_LENGTH = 10;

export function newMemberName(host: string): string {
  return `${stemOfHost(host)}-k8s-${randomBytes(4).toString('hex')}`;
}

export function stemOfHost(host: string): string {
  if (host.length < MAX_STEM_LENGTH) return host;
  const hash = createHash('sha256').update(host).digest('hex').slice(0, HASH_LENGTH);
  return host.slice(0, MAX_STEM_LENGTH - HASH_LENGTH) + hash;
}

/** Returns null for a member that the chart does not manage. */
export function stemOfMember(name: string): string | null {
  return NAME.exec(name)?.[1] ?? null;
}
