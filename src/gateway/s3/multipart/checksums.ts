/** How the checksums of parts form that of their object. */
import type * as core from '../../../objects/index.ts';
import {
  combineCrcs,
  compositeChecksum,
  createChecksum,
  declaredChecksum,
  isCrc,
  parseAlgorithm,
} from '../body/checksums.ts';
import { S3Error } from '../errors.ts';
import { checksumType } from '../objects.ts';
import { headerOf, type S3Request } from '../request.ts';
import type { XmlTree } from '../xml-output.ts';
import type { RequestedPart } from './parameters.ts';

type ChecksumScheme = NonNullable<core.UploadSettings['checksum']>;

export const typeOf = ({ isComposite }: ChecksumScheme) => (isComposite ? 'COMPOSITE' : 'FULL_OBJECT');

/** Returns the scheme that CreateMultipartUpload asks for. */
export function requestedScheme(request: S3Request): ChecksumScheme | undefined {
  const [algorithm, type] = [headerOf(request, 'x-amz-checksum-algorithm'), headerOf(request, 'x-amz-checksum-type')];
  if (algorithm) return parseScheme(algorithm, type);
  if (type) throw new S3Error('InvalidRequest', 'x-amz-checksum-type requires x-amz-checksum-algorithm.');
  return undefined;
}

function parseScheme(name: string, requestedType: string | undefined): ChecksumScheme {
  const algorithm = parseAlgorithm(name);
  const types = [...(algorithm === 'CRC64NVME' ? [] : ['COMPOSITE']), ...(isCrc(algorithm) ? ['FULL_OBJECT'] : [])];
  const type = requestedType?.toUpperCase() || types[0]!;
  if (!types.includes(type))
    throw new S3Error('InvalidRequest', `With ${algorithm}, x-amz-checksum-type must be ${types.join(' or ')}.`);
  return { algorithm, isComposite: type === 'COMPOSITE' };
}

export function startChecksum({ algorithm }: ChecksumScheme) {
  const running = createChecksum(parseAlgorithm(algorithm));
  return {
    update: (bytes: Uint8Array) => running.update(bytes),
    digest: () => ({ algorithm, value: running.digest() }),
  };
}

/** Verifies all checksums in a completion, and returns that of the object. Both lists have the same parts. */
export function objectChecksum(
  request: S3Request,
  requested: readonly RequestedPart[],
  stored: readonly core.ListedPart[],
  settings: core.UploadSettings,
): core.Checksum | undefined {
  for (const [place, { number, checksum }] of stored.entries())
    for (const { algorithm, value } of requested[place]!.checksums)
      if (algorithm !== checksum?.algorithm || value !== checksum.value)
        throw new S3Error('InvalidPart', `Part ${number} was not uploaded with the listed ${algorithm} checksum.`);
  const [declared, type] = [declaredChecksum(request.headers), headerOf(request, 'x-amz-checksum-type')];
  const scheme =
    settings.checksum ??
    (declared &&
      parseScheme(declared.algorithm, type ?? (isCrc(declared.algorithm) ? checksumType(declared) : undefined)));
  if (scheme === undefined) return undefined;
  if (type && type.toUpperCase() !== typeOf(scheme))
    throw new S3Error('BadDigest', `The upload was created with x-amz-checksum-type ${typeOf(scheme)}.`);
  const checksum = combine(scheme, stored);
  // Clients send a composite checksum with or without its number of parts.
  const accepted = [checksum.value, checksum.value.split('-')[0]];
  if (declared !== undefined && (declared.algorithm !== checksum.algorithm || !accepted.includes(declared.value)))
    throw new S3Error('BadDigest', `The ${checksum.algorithm} checksum of the object is not the declared one.`);
  return checksum;
}

function combine(scheme: ChecksumScheme, parts: readonly core.ListedPart[]): core.Checksum {
  const algorithm = parseAlgorithm(scheme.algorithm);
  const values = parts.map(({ number, size, checksum }) => {
    if (checksum?.algorithm === algorithm) return { value: checksum.value, bytes: size };
    const remedy = 'Name the algorithm when you create the upload.';
    throw new S3Error('InvalidRequest', `Part ${number} has no ${algorithm} checksum. ${remedy}`);
  });
  if (!scheme.isComposite && isCrc(algorithm)) return { algorithm, value: combineCrcs(algorithm, values) };
  const digests = values.map(({ value }) => value);
  return { algorithm, value: compositeChecksum(algorithm, digests) };
}

export const checksumElement = (checksum: core.Checksum | undefined): XmlTree =>
  checksum === undefined ? {} : { [`Checksum${checksum.algorithm}`]: checksum.value };

export const checksumWithType = (checksum: core.Checksum | undefined): XmlTree =>
  checksum === undefined ? {} : { ...checksumElement(checksum), ChecksumType: checksumType(checksum) };

export const schemeElements = (scheme: ChecksumScheme | undefined): XmlTree =>
  scheme === undefined ? {} : { ChecksumAlgorithm: scheme.algorithm, ChecksumType: typeOf(scheme) };
