/**
 * Commands for the access of NBD clients over TLS. A grant is part of its volume's record, so it follows a rename, ends
 * with the volume, and is not inherited by a clone.
 */
import { z } from 'zod';
import { PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal, update, volumeOf } from '../lookup.ts';
import { isHidden, quote } from '../names.ts';
import { accessGrant, volumeId, volumeRecord } from '../records.ts';

export const MAX_GRANTS = 64;

export const accessCommands = {
  /** Replaces any earlier grant of the same client. */
  grantAccess: command(
    { id: volumeId, grant: accessGrant },
    volumeRecord,
    (state, { id, grant }) => {
      const volume = volumeOf(state, id);
      const { name, kind, access = [] } = volume.record;
      if (isHidden(name)) throw refusal('invalid-argument', `${quote(name)} is not served over NBD`);
      if (kind === 'snapshot' && grant.snapshots) {
        const hint = 'grant access to its volume, with the snapshots, or to this snapshot alone';
        throw refusal('invalid-argument', `${quote(name)} is a snapshot, and has no snapshots`, hint);
      }
      const others = access.filter(({ client }) => client !== grant.client);
      if (others.length >= MAX_GRANTS) {
        const hint = 'revoke one, or give several hosts certificates with the same name';
        throw refusal('conflict', `${kind} ${quote(name)} has the maximum of ${MAX_GRANTS} access grants`, hint);
      }
      const granted = { ...grant, readOnly: grant.readOnly || kind === 'snapshot' };
      return update(state, volume, { access: [...others, granted].sort((a, b) => (a.client < b.client ? -1 : 1)) });
    },
    PAST_FEATURES.accessGrants,
  ),

  /** Also applies to a volume in the trash, whose grants a recovery may have to revoke. */
  revokeAccess: command(
    { id: volumeId, client: z.string() },
    volumeRecord,
    (state, { id, client }) => {
      const volume = state.volume(id) ?? volumeOf(state, id);
      const { access: before = [], ...record } = volume.record;
      const access = before.filter((grant) => grant.client !== client);
      if (access.length === before.length) {
        const message = `client ${quote(client)} has no access grant on ${record.kind} ${quote(record.name)}`;
        throw refusal('not-found', message, 'list the grants with `archipelago access ls VOLUME`');
      }
      return state.putVolume({ ...volume, record: access.length === 0 ? record : { ...record, access } });
    },
    PAST_FEATURES.accessGrants,
  ),
};
