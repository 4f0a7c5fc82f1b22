"""The one place that says where the Python modules of this repository are.

Each folder with scripts has a link to this file. A script begins with `import _search_path`, and so runs from anywhere without a setting.
"""

import os
import sys

_ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
#: Tests/EndToEnd is for tests only. What benchmarks and the demo need, too, belongs in compose/lab.
FOLDERS = [os.path.join(_ROOT, folder) for folder in ("compose/lab", "Tests/Programs", "Tests/EndToEnd")]
# Behind the script's own folder.
sys.path[1:1] = FOLDERS
