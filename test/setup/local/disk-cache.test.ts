import { expect, it } from 'vitest';
import { parseConfig } from '../../../src/daemon/config.ts';
import { diskCacheOf } from '../../../src/gateway/cli/cluster/host-setup.ts';
import { dropInText } from '../../../src/setup/host/drop-in.ts';
import { diskCacheKeys, refuseOtherDiskCache } from '../../../src/setup/local/disk-cache.ts';
import { refuseOtherSettings } from '../../../src/setup/local/new-node.ts';

const OPTIONS = diskCacheOf({ diskCache: '/var/tmp/ssd', diskCacheSize: '1G' });
const configWith = (keys: string) =>
  parseConfig(
    `name = "n1"\nclusterId = "${'0'.repeat(32)}"\nlisten = "/ip4/127.0.0.1/tcp/1"\n` +
      `dataListen = "/ip4/127.0.0.1/tcp/2"\n[store]\nkind = "rados"\n${keys}`,
    '/srv/archipelago-data/n1/node.toml',
  );
const CACHED = configWith('diskCache = "/var/tmp/ssd/n1"\ndiskCacheBytes = 1073741824');

it('refuses incomplete options and keys, a tiny size, and other stores', () => {
  expect(() => diskCacheOf({ diskCache: '/ssd' })).toThrow('must be used together');
  expect(() => configWith('diskCacheBytes = 1073741824')).toThrow('set both or neither');
  expect(() => diskCacheKeys({ directory: '/ssd', sizeBytes: 200 }, 'rados', 'n1')).toThrow('must be 16M to 4T');
  expect(() => diskCacheKeys(OPTIONS, 'file', 'n1')).toThrow('the store file has no --disk-cache');
});

it('lets a setup be repeated with the same cache or without the options, and with no other', () => {
  refuseOtherDiskCache(OPTIONS, CACHED);
  refuseOtherSettings(CACHED, configWith(''));
  expect(() => refuseOtherDiskCache(OPTIONS, configWith(''))).toThrow('has no disk cache');
  expect(() => refuseOtherSettings(configWith(''), CACHED)).toThrow("another setting of 'store'");
});

it("opens the service's sandbox to the cache, without making the start depend on its mount", () => {
  const text = dropInText(CACHED, { name: 'archipelago', uid: 900, gid: 900 });
  expect(text).toContain('PrivateTmp=no');
  expect(text).not.toContain('ssd');
});
