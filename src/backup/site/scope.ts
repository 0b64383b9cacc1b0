/** Validates what a restore request selects. */
import type { SiteRestoreRequest } from '../../api/backups/site.ts';
import { ArchipelagoError } from '../../base/index.ts';
import type { ObjectRestoreRequest } from '../objects/requests.ts';

export type Scope =
  | { readonly kind: 'site' }
  | { readonly kind: 'labels'; readonly labels: Readonly<Record<string, string>> }
  | { readonly kind: 'account'; readonly account: string }
  | ({ readonly kind: 'objects'; readonly account: string } & Pick<ObjectRestoreRequest, 'bucket' | 'object'>);

const invalid = (message: string) =>
  new ArchipelagoError('invalid-argument', message, { hint: 'see `archipelago backup restore --help`' });

export function parseScope(request: SiteRestoreRequest): Scope {
  const { all, labels = {}, account, path, newPath, versionId, recursive } = request;
  const hasLabels = Object.keys(labels).length > 0;
  if ([all || undefined, account, path].filter((each) => each !== undefined).length !== 1)
    throw invalid('a restore takes exactly one of the whole site, an account and an object path');
  if (request.at !== undefined && request.run !== undefined) throw invalid('a restore takes a time or a run, not both');
  if (request.withRevokedAccess && !request.withAccess) throw invalid('--with-revoked-access needs --with-access');
  if (request.replaceOlder && !request.withAccess) throw invalid('--replace-older needs --with-access');
  if (request.replaceOlder && path !== undefined) throw invalid('--replace-older needs --all or --account');
  if (hasLabels && !all) throw invalid('labels select volumes only in the restore of the whole site');
  if (path !== undefined) return parsePaths(path, newPath ?? path, request);
  if (recursive) throw invalid('a recursive restore needs an object path');
  if ((newPath ?? versionId) !== undefined) throw invalid('a new path or a version needs an object path');
  if (account !== undefined) return { kind: 'account', account };
  return hasLabels ? { kind: 'labels', labels } : { kind: 'site' };
}

function parsePaths(path: string, newPath: string, { versionId, recursive }: SiteRestoreRequest): Scope {
  const [from, to] = [splitPath(path), splitPath(newPath)];
  if (from.account !== to.account) throw invalid(`the data of account '${from.account}' returns only to that account`);
  if (!from.bucket !== !to.bucket || (!recursive && !from.name !== !to.name))
    throw invalid(`'${path}' and '${newPath}' must both be buckets, or both be objects`);
  if (versionId !== undefined && (recursive || !from.name)) throw invalid('a version needs the path of one object');
  const rename = (name: string, newName: string | undefined) => ({ name, ...(newName !== name && { newName }) });
  return {
    kind: 'objects',
    account: from.account,
    bucket: from.bucket ? rename(from.bucket, to.bucket) : undefined,
    object: from.name || to.name ? { ...rename(from.name, to.name), versionId, isRecursive: recursive } : undefined,
  };
}

function splitPath(path: string) {
  const [, account, bucket, name = ''] = /^\/([^/]+)(?:\/|\/([^/]+)(?:\/(.*))?)?$/s.exec(path) ?? [];
  if (account === undefined) throw invalid(`'${path}' does not have the form /ACCOUNT[/BUCKET[/NAME]]`);
  return { account, bucket, name };
}
