/** The tags of a bucket. */
import * as core from '../../../objects/index.ts';
import { S3Error } from '../errors.ts';
import { bucketRoutes, empty } from '../request.ts';
import { parseTagSet, renderTagging } from '../tags.ts';
import { readXml, type XmlElement } from '../xml-input.ts';
import { xmlResponse } from '../xml-output.ts';

const MAX_BUCKET_TAGS = 50;
const MAX_DOCUMENT_BYTES = 128 << 10;
const TAGGING = { subresource: 'tagging', action: 'administer' } as const;

export const BUCKET_TAG_ROUTES = bucketRoutes([
  {
    ...TAGGING,
    operation: 'GetBucketTagging',
    method: 'GET',
    permission: 's3:GetBucketTagging',
    async handle(_request, context) {
      const text = await core.getConfiguration(context, 'tags');
      if (text === null) throw new S3Error('NoSuchTagSet');
      const pairs = JSON.parse(text) as [string, string][];
      return xmlResponse('Tagging', renderTagging(pairs.map(([key, value]) => ({ key, value }))));
    },
  },
  {
    ...TAGGING,
    operation: 'PutBucketTagging',
    method: 'PUT',
    permission: 's3:PutBucketTagging',
    async handle(request, context) {
      const tagging = await readXml(request, 'Tagging', MAX_DOCUMENT_BYTES);
      await core.confirmAuthorized(context);
      await storeBucketTags(context, parseBucketTags(tagging.only('TagSet').required('TagSet')));
      return empty(204);
    },
  },
  {
    ...TAGGING,
    operation: 'DeleteBucketTagging',
    method: 'DELETE',
    permission: 's3:PutBucketTagging',
    handle: (_request, context) => storeBucketTags(context, []).then(() => empty(204)),
  },
]);

export const parseBucketTags = (tagSet: XmlElement): core.Tag[] => parseTagSet(tagSet, MAX_BUCKET_TAGS);

/** The stored form is a list of pairs, in which the largest tag set fits into a configuration. */
export function storeBucketTags(context: core.ContainerContext, tags: readonly core.Tag[]): Promise<void> {
  const pairs = tags.map(({ key, value }) => [key, value]);
  return core.putConfiguration(context, 'tags', pairs.length === 0 ? null : JSON.stringify(pairs));
}
