/** The names in the access log that a request has in its headers or its body. */
import { abbreviate } from '../../base/index.ts';
import type { TracedResource } from '../../objects/index.ts';

/** Any valid path fits, even if all of its bytes are percent-encoded. */
export const MAX_PATH_LENGTH = 4200;
/** Fits 10,000 paths of 200 characters, or 1,000 of the longest S3 keys in plain ASCII. */
const MAX_DELETED_LENGTH = 2 << 20;

/** Returns `/ACCOUNT/CONTAINER/NAME?versionId=ID`, percent-encoded like the path of a request. */
export function loggedName({ account, container, name, version }: TracedResource): string {
  const path = `/${account}/${container}${name === null ? '' : `/${name}`}`;
  const encoded = encodeURIComponent(path.toWellFormed()).replaceAll('%2F', '/');
  return abbreviate(version === undefined ? encoded : `${encoded}?versionId=${version}`, MAX_PATH_LENGTH);
}

/** The deletions of one request. The deletion of a folder has no limit, so further names are only counted. */
export class DeletedNames {
  readonly names: string[] = [];
  count = 0;
  private length = 0;

  add(resource: TracedResource): void {
    this.count++;
    if (this.length >= MAX_DELETED_LENGTH) return;
    const name = loggedName(resource);
    this.names.push(name);
    this.length += name.length;
  }
}
