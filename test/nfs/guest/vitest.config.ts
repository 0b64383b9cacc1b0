export default {
  test: {
    include: ['test/nfs/guest/store.ts'],
    setupFiles: ['test/support/setup.ts'],
    pool: 'threads',
    testTimeout: 5 * 60_000,
    hookTimeout: 5 * 60_000,
  },
};
