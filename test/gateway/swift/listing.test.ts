/** The output formats of Swift listings. */
import { describe, expect, it } from 'vitest';
import { formatContainers, formatObjects } from '../../../src/gateway/swift/listing.ts';

describe('listings', () => {
  const object = {
    name: 'a&b',
    bytes: 5,
    etag: 'e',
    contentType: 'text/plain',
    modifiedAtMs: Date.UTC(2026, 0, 2, 3, 4, 5, 678),
  };

  it('are rendered as plain text, JSON and XML', async () => {
    const found = [object, { subdir: 'c/' }];
    expect(await formatObjects('box', found, 'plain')).toBe('a&b\nc/\n');
    expect(JSON.parse(await formatObjects('box', found, 'json'))).toEqual([
      { name: 'a&b', hash: 'e', bytes: 5, content_type: 'text/plain', last_modified: '2026-01-02T03:04:05.678000' },
      { subdir: 'c/' },
    ]);
    expect(await formatObjects('b"x', found, 'xml')).toBe(
      '<?xml version="1.0" encoding="UTF-8"?>\n<container ' +
        'name="b&quot;x"><object><name>a&amp;b</name><hash>e</hash><bytes>5</bytes><content_type>text/plain</content_type><last_modified>2026-01-02T03:04:05.678000</last_modified></object><subdir ' +
        'name="c/"><name>c/</name></subdir></container>',
    );
  });

  it('of an account show its containers with their counts', async () => {
    const container = { name: 'box', objects: 2, bytes: 7, modifiedAtMs: 0 };
    expect(JSON.parse(await formatContainers('AUTH_demo', [container], 'json'))).toEqual([
      { name: 'box', count: 2, bytes: 7, last_modified: '1970-01-01T00:00:00.000000' },
    ]);
    expect(await formatContainers('AUTH_demo', [container], 'xml')).toContain(
      '<account name="AUTH_demo"><container><name>box</name><count>2</count>',
    );
  });
});
