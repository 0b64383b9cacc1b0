/** Decides which links, grants and keys of an account a restore returns. */

/** `unless-revoked` returns nothing that an existing account or bucket lacks, because it may have been revoked here. */
export type ReturnedAccess = 'unless-revoked' | 'all';

export interface AccessRequest {
  readonly all?: boolean | undefined;
  readonly withAccess?: boolean | undefined;
  readonly withRevokedAccess?: boolean | undefined;
  readonly reuse?: readonly string[] | undefined;
}

export const returnsAccess = ({ all, withAccess }: AccessRequest): boolean => all === true || withAccess === true;

/** Without the times of revocations in the backup, any grant that an open account lacks may have been revoked. */
export const lacksRevocationTimes = (request: AccessRequest, recordsRevocations: boolean): boolean =>
  returnsAccess(request) && !request.withRevokedAccess && !recordsRevocations;

/** Applies if `returnsAccess`. An account is reserved from the restore that creates it until its users return. */
export function planAccess(
  { name, isReserved }: { readonly name: string; readonly isReserved: boolean },
  request: AccessRequest,
  recordsRevocations: boolean,
): ReturnedAccess {
  if (isReserved) return 'all';
  if (lacksRevocationTimes(request, recordsRevocations)) return 'unless-revoked';
  return request.withAccess || request.reuse?.includes(name) ? 'all' : 'unless-revoked';
}
