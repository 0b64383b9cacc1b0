/** How the pages refer to a volume or snapshot: always by id, so that a rename or a reused name cannot mislead them. */
import type { VolumeRow } from '../../../../../api/admin.ts';
import { ApiError, api } from '../../api.ts';
import { hasRole } from '../../session.ts';

/** What an action applies to. The name is the one that the user saw. */
export type Target = Pick<VolumeRow, 'id' | 'name' | 'kind'>;

export const volumeLink = (id: string) => `#/volumes/${id}`;
export const familyLink = (id: string) => `#/volumes/${id}/family`;
export const listLink = (filters: Record<string, string>) => `#/volumes?${new URLSearchParams(filters)}`;

/** The list of a volume's snapshots or of a snapshot's clones, newest first. */
export const childrenLink = ({ id, kind }: Target) =>
  listLink({ origin: `id:${id}`, kind: kind === 'volume' ? 'snapshot' : 'volume', sort: 'created', order: 'desc' });

/** Readers get a redacted path, and may not filter by it. */
export const imageLink = (image: string) => (hasRole('operator') ? listLink({ image }) : undefined);

/** Returns the reference for a change. A volume that was stored before 0.3.0 may have the name `id:42`, which wins. */
export async function addressOf({ id }: Pick<Target, 'id'>): Promise<string> {
  const address = `id:${id}`;
  const matches = await api('listVolumes', { query: { search: address, fields: 'id,name' } });
  if (matches.some((match) => match.name === address && match.id !== id)) throw shadowed(id);
  return address;
}

/** Returns the response to a request for `id:N`, unless it describes a volume with that name. */
export function ofVolume<Response extends { id: string }>(id: string, response: Response): Response {
  if (response.id !== id) throw shadowed(id);
  return response;
}

export async function fetchInfo(id: string, signal?: AbortSignal) {
  return ofVolume(id, await api('volumeInfo', { name: `id:${id}` }, signal));
}

export async function fetchFamily(id: string, limit: number, signal?: AbortSignal) {
  return ofVolume(id, await api('volumeFamily', { name: `id:${id}`, query: { limit } }, signal));
}

export function isNotFound(error: unknown): boolean {
  return error instanceof ApiError && error.code === 'not-found';
}

function shadowed(id: string): ApiError {
  const hint = 'rename that volume first, with `archipelago volume rename`';
  return new ApiError(
    'conflict',
    `another volume has the name id:${id}, which hides the volume with that id`,
    hint,
    409,
  );
}
