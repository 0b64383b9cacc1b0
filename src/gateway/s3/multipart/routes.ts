/** The operations on multipart uploads, and on the parts of objects. */
import { bucketRoutes, objectRoutes } from '../request.ts';
import { completeUpload } from './completion.ts';
import { listParts, listUploads } from './listings.ts';
import { getObjectAttributes } from './object-attributes.ts';
import { abortUpload, copyPart, createUpload, uploadPart } from './uploads.ts';

const WRITE = { action: 'write', permission: 's3:PutObject', reportsEncryption: true } as const;
const PART = { ...WRITE, method: 'PUT', subresource: 'uploadId', parameters: ['partNumber'] } as const;

export const MULTIPART_ROUTES = [
  ...objectRoutes([
    { ...WRITE, operation: 'CreateMultipartUpload', method: 'POST', subresource: 'uploads', handle: createUpload },
    { ...PART, operation: 'UploadPart', handle: uploadPart },
    { ...PART, operation: 'UploadPartCopy', header: 'x-amz-copy-source', handle: copyPart },
    {
      ...WRITE,
      operation: 'CompleteMultipartUpload',
      method: 'POST',
      subresource: 'uploadId',
      isConditional: true,
      handle: completeUpload,
    },
    {
      operation: 'AbortMultipartUpload',
      method: 'DELETE',
      subresource: 'uploadId',
      action: 'write',
      permission: 's3:AbortMultipartUpload',
      handle: abortUpload,
    },
    {
      operation: 'ListParts',
      method: 'GET',
      subresource: 'uploadId',
      parameters: ['max-parts', 'part-number-marker'],
      action: 'write',
      permission: 's3:ListMultipartUploadParts',
      handle: listParts,
    },
    {
      operation: 'GetObjectAttributes',
      method: 'GET',
      subresource: 'attributes',
      parameters: ['versionId'],
      action: 'read',
      permission: 's3:GetObjectAttributes',
      versionPermission: 's3:GetObjectVersionAttributes',
      handle: getObjectAttributes,
    },
  ]),
  ...bucketRoutes([
    {
      operation: 'ListMultipartUploads',
      method: 'GET',
      subresource: 'uploads',
      parameters: ['delimiter', 'encoding-type', 'key-marker', 'max-uploads', 'prefix', 'upload-id-marker'],
      action: 'read',
      permission: 's3:ListBucketMultipartUploads',
      handle: listUploads,
    },
  ]),
];
