"""Prints the packages that Home Assistant needs for the parts that it always loads, and for those of configuration.yaml."""
import json
import os

import homeassistant

PARTS = ("frontend recorder history logbook api input_number counter analytics application_credentials backup hardware logger network "
         "system_health automation person scene script tag zone assist_pipeline conversation tts stream camera ffmpeg")
todo = PARTS.split()
seen = set()
while todo:
    name = todo.pop()
    if name not in seen:
        seen.add(name)
        with open(os.path.join(homeassistant.__path__[0], "components", name, "manifest.json")) as file:
            manifest = json.load(file)
        todo += manifest.get("dependencies", []) + manifest.get("after_dependencies", [])
        print(*manifest.get("requirements", []), sep="\n")
