export default {
  test: {
    include: ['test/nfs/guest/{quota,store}.ts'],
    // The files change the settings of one server.
    fileParallelism: false,
    setupFiles: ['test/support/setup.ts'],
    pool: 'threads',
    testTimeout: 5 * 60_000,
    hookTimeout: 5 * 60_000,
  },
};
