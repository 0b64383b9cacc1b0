/** ListParts and ListMultipartUploads. */

import * as core from '../../../objects/index.ts';
import type { HttpResponse } from '../../object-http/exchange.ts';
import { parsePageSize } from '../buckets/listing-query.ts';
import { keyEncoder, renderKeys, renderRows } from '../buckets/listing-xml.ts';
import { etagOf } from '../etags.ts';
import type { S3Request } from '../request.ts';
import { s3ClassesOf, s3ClassOf } from '../storage-classes.ts';
import { isoSeconds, isoTime, renderXml, type XmlTree, xmlResponse } from '../xml-output.ts';
import { checksumElement, schemeElements } from './checksums.ts';
import { MAX_ROWS, parseCount, uploadIdOf } from './parameters.ts';

export async function listParts(request: S3Request, context: core.ObjectContext): Promise<HttpResponse> {
  const { query } = request;
  const after = parseCount('part-number-marker', query.get('part-number-marker'), 0);
  const limit = parsePageSize('max-parts', query.get('max-parts'), MAX_ROWS);
  const upload = await core.openUpload(context, uploadIdOf(request));
  const found = await core.listParts(upload, after, limit + 1);
  const parts = found.slice(0, limit);
  const isTruncated = limit > 0 && found.length > limit;
  return xmlResponse('ListPartsResult', {
    Bucket: upload.key.container,
    Key: upload.key.name,
    UploadId: upload.key.id,
    ...settingElements(upload.key.account, upload.settings, await s3ClassOf(request, upload.settings)),
    PartNumberMarker: after,
    // The JavaScript SDK asks for more pages for as long as it gets a marker.
    NextPartNumberMarker: isTruncated ? parts.at(-1)!.number : undefined,
    MaxParts: limit,
    IsTruncated: isTruncated,
    Part: parts.map((part) => ({
      PartNumber: part.number,
      LastModified: isoSeconds(part.modifiedAtMs),
      ETag: etagOf(part),
      Size: part.size,
      ...checksumElement(part.checksum),
    })),
  });
}

export async function listUploads({ query }: S3Request, context: core.ContainerContext): Promise<HttpResponse> {
  const [prefix = '', delimiter = '', marker = ''] = ['prefix', 'delimiter', 'key-marker'].map((name) =>
    query.get(name),
  );
  const [idMarker, encoding] = [query.get('upload-id-marker'), query.get('encoding-type')];
  const encode = keyEncoder(encoding);
  const limit = parsePageSize('max-uploads', query.get('max-uploads'), MAX_ROWS);
  const page = { prefix, delimiter, marker, endMarker: '', reverse: false, limit: limit + 1 };
  const found = await core.listUploads(context, page, idMarker);
  const rows = found.slice(0, limit);
  const last = rows.at(-1) ?? { name: '', id: '' };
  const [nextMarker, nextId] = 'subdir' in last ? [last.subdir, ''] : [last.name, last.id];
  const keys = { KeyMarker: marker, NextKeyMarker: nextMarker, Prefix: prefix, Delimiter: delimiter || undefined };
  const head = renderXml({
    Bucket: context.resource.container,
    UploadIdMarker: idMarker ?? '',
    NextUploadIdMarker: nextId,
    MaxUploads: limit,
    EncodingType: encoding,
    IsTruncated: limit > 0 && found.length > limit,
  });
  const classes = await s3ClassesOf(context, rows);
  const uploads = rows.flatMap((row) => {
    if ('subdir' in row) return [];
    const fields = {
      UploadId: row.id,
      ...settingElements(context.resource.account, row, classes.get(row.class)!),
      Initiated: isoTime(row.createdAtMs),
    };
    return `<Upload>${renderKeys({ Key: row.name }, encode)}${renderXml(fields)}</Upload>`;
  });
  const prefixes = renderRows(
    rows.filter((row) => 'subdir' in row),
    encode,
    null,
    classes,
  );
  return xmlResponse('ListMultipartUploadsResult', head + renderKeys(keys, encode) + uploads.join('') + prefixes);
}

function settingElements(
  account: string,
  { initiator, checksum }: Omit<core.UploadSettings, 'metadata'>,
  storageClass: string,
): XmlTree {
  const named = (id: string) => ({ ID: id, DisplayName: id });
  const initiatingAccount = initiator?.split(':')[0] ?? account;
  return {
    Initiator: named(initiatingAccount),
    Owner: named(account),
    StorageClass: storageClass,
    ...schemeElements(checksum),
  };
}
