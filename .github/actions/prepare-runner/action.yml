name: Prepare the runner
description: Makes a stock Ubuntu runner fit for the test suites.
runs:
  using: composite
  steps:
    # The tests start their own servers. Those of the packages would take their memory and CPU time.
    - name: Keep apt-get from starting services
      shell: bash
      run: |
        printf '#!/bin/sh\nexit 101\n' | sudo tee /usr/sbin/policy-rc.d >/dev/null
        sudo chmod +x /usr/sbin/policy-rc.d
    # GitHub promises only 14 GB, for Go's caches, the packages and kind's nodes.
    - name: Free disk space
      shell: bash
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
