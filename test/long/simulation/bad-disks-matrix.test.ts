/*
 * Runs the scenario of one bad disk for every fault, role, fsync policy and placement.
 */
// runner: slots 32

import { testOneBadDisk } from '../../simulation/fixtures/bad-disk-fixture.ts'
import { DISK_FAULTS } from '../../support/simulated-disk.ts'

for (const fault of DISK_FAULTS)
  for (const appendfsync of ['always', 'everysec']) {
    testOneBadDisk(fault, 'primary', appendfsync, 'single-primary')
    testOneBadDisk(fault, 'replica', appendfsync, 'single-primary')
    // In sharded mode every node has both roles.
    testOneBadDisk(fault, 'primary', appendfsync, 'sharded')
  }
