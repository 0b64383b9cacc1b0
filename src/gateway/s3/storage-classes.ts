/** Translates between the cluster's storage classes and their S3 names. */
import { abbreviate, DEFAULT_S3_CLASS } from '../../base/index.ts';
import * as core from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { S3Error } from './errors.ts';
import { headerOf, type S3Request } from './request.ts';

export const CLASS_HEADER = 'x-amz-storage-class';

/** S3 names by the `class` of a record. */
export type S3Classes = ReadonlyMap<string | undefined, string>;

type WithCore = Pick<S3Request, 'core'>;

/** The result has no class if the request names none. */
export async function requestedClass(request: Pick<S3Request, 'headers' | 'core'>): Promise<core.Classified> {
  const s3Name = headerOf(request, CLASS_HEADER);
  if (!s3Name) return {};
  const name = await request.core.data.classes.findByS3Name(s3Name);
  if (name !== null) return { class: name };
  const advice = `Use ${DEFAULT_S3_CLASS}, or ask the operator for the names.`;
  throw new S3Error('InvalidStorageClass', `This cluster has no storage class ${abbreviate(s3Name, 64)}. ${advice}`);
}

export const s3ClassOf = (request: WithCore, subject: core.Classified): Promise<string> =>
  request.core.data.classes.s3NameOf(core.classOf(subject));

export async function s3ClassesOf(
  request: WithCore,
  rows: readonly (core.Classified | core.Subdirectory)[],
): Promise<S3Classes> {
  const names = new Map<string | undefined, string>();
  for (const row of rows)
    if (!('subdir' in row || names.has(row.class))) names.set(row.class, await s3ClassOf(request, row));
  return names;
}

/** S3 omits the header for its default class. */
export async function classHeaders(request: WithCore, object: core.Classified): Promise<HttpResponse['headers']> {
  const s3Name = await s3ClassOf(request, object);
  return s3Name === DEFAULT_S3_CLASS ? {} : { [CLASS_HEADER]: s3Name };
}
