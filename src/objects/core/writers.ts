/** The stored name of an object's writer: `ACCOUNT:USER`, with a suffix if the key was restricted. */
import type { Identity } from './identity.ts';
import type { ObjectRecord } from './records.ts';

const RESTRICTED = 'restricted';

export const writerName = ({ account, user, restriction }: Identity): string =>
  restriction === undefined ? `${account}:${user}` : `${account}:${user}:${RESTRICTED}`;

/** Returns `ACCOUNT:USER`. */
export const userOfWriter = (writer: string): string => writer.split(':', 2).join(':');

/**
 * Whether a manifest may act with the rights of its writer's user. A dynamic one keeps reaching new objects, so with
 * those rights it would outlast a restricted key, or lead out of its bucket. A static one pins what the key could read.
 */
export const hasUserRights = ({ writer, slo }: ObjectRecord): boolean =>
  slo !== undefined || writer?.split(':')[2] !== RESTRICTED;
