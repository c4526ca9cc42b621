# What operators install: the image, the chart, the package, alerts and the dashboard. See README.md.
foreach(folder quickstart discovery image chart package release monitoring limits)
    add_subdirectory(${folder})
endforeach()
