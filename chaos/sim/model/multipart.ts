/** The one unfinished multipart upload of a run, and its comparison. */
import { isDeepStrictEqual } from 'node:util';
import { elementsOf, md5 } from '../../process/s3-requests.ts';
import { bytesOf } from './cells.ts';
import { FAILED, type Run } from './run.ts';

export interface MultipartUpload {
  readonly name: string;
  readonly path: string;
  readonly tag: number;
  /** By part number, the value of the part's only cell. */
  readonly parts: Map<number, number>;
}

export const etagOf = (value: number): string => md5(bytesOf(value));

export async function checkUpload(run: Run): Promise<void> {
  const { upload } = run.model;
  if (upload === null) return;
  const listing = run.anyNode().gateway.requestS3({ method: 'GET', path: upload.path });
  const mayFail = run.mayFail('read', run.registry.table()?.id);
  const response = await run.attempt(listing, mayFail, 'nothing-removed', 'listing parts');
  if (response === FAILED) return;
  if (response.status !== 200) run.violate('nothing-removed', `the multipart upload has the status ${response.status}`);
  const etags = elementsOf(response.body, 'ETag');
  const found = new Map(elementsOf(response.body, 'PartNumber').map((number, place) => [Number(number), etags[place]]));
  const expected = new Map([...upload.parts].map(([number, value]) => [number, etagOf(value)]));
  if (!isDeepStrictEqual(found, expected))
    run.violate('correct-or-error', `the parts are [${[...found].join(' ')}], not [${[...expected].join(' ')}]`);
}
